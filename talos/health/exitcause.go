package health

import (
	"regexp"
	"slices"
)

const settingName = `([A-Za-z][\w.-]{0,63})(?:[^\w.-]|$)`

// Structured logs escape the quotes of an error.
const logQuote = `\\*"`

var exitCauses = []struct {
	pattern *regexp.Regexp
	message string
}{
	{regexp.MustCompile(`(?:unknown flag|flag provided but not defined): --?` + settingName), "unknown flag --$1"},
	{regexp.MustCompile(`unrecognized feature gate: ` + settingName), "unknown feature gate $1"},
	{regexp.MustCompile(`plugin ` + logQuote + `(\w{1,64})` + logQuote + ` is unknown`), "unknown admission plugin $1"},
	{regexp.MustCompile(`invalid argument .* for ` + logQuote + `(?:-\w, )?--` + settingName), "invalid value for --$1"},
	{regexp.MustCompile(`invalid (?:boolean )?value .* for (?:flag )?-` + settingName), "invalid value for --$1"},
	{regexp.MustCompile(`:(\d{1,5}): bind: address already in use`), "port $1 is in use"},
}

// ExitCause returns the last cause in the lines of a log, or "".
func ExitCause(lines []string) string {
	for _, line := range slices.Backward(lines) {
		for _, c := range exitCauses {
			if match := c.pattern.FindStringSubmatchIndex(line); match != nil {
				return string(c.pattern.ExpandString(nil, c.message, line, match))
			}
		}
	}
	return ""
}
