// Package exitcause recognizes common reasons for which etcd and the Kubernetes components exit.
//
// A cause is stored in the state, where logs must not go. It is therefore a fixed phrase with the
// name of a setting, and never has a flag's value or other text from the log.
package exitcause

import (
	"regexp"
	"slices"
)

const name = `([A-Za-z][\w.-]{0,63})(?:[^\w.-]|$)`

// Structured logs escape the quotes of an error.
const quote = `\\*"`

var causes = []struct {
	pattern *regexp.Regexp
	message string
}{
	{regexp.MustCompile(`(?:unknown flag|flag provided but not defined): --?` + name), "unknown flag --$1"},
	{regexp.MustCompile(`unrecognized feature gate: ` + name), "unknown feature gate $1"},
	{regexp.MustCompile(`plugin ` + quote + `(\w{1,64})` + quote + ` is unknown`), "unknown admission plugin $1"},
	{regexp.MustCompile(`invalid argument .* for ` + quote + `(?:-\w, )?--` + name), "invalid value for --$1"},
	{regexp.MustCompile(`invalid (?:boolean )?value .* for (?:flag )?-` + name), "invalid value for --$1"},
	{regexp.MustCompile(`:(\d{1,5}): bind: address already in use`), "port $1 is in use"},
}

// Of returns the last cause in the lines of a log, or "".
func Of(lines []string) string {
	for _, line := range slices.Backward(lines) {
		for _, c := range causes {
			if match := c.pattern.FindStringSubmatchIndex(line); match != nil {
				return string(c.pattern.ExpandString(nil, c.message, line, match))
			}
		}
	}
	return ""
}
