package userfile

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

// slip returns the likely cause of a syntax error and its remedy, or "".
func slip(data []byte, number int, text string) string {
	line := lineOf(data, number)
	switch {
	case startsWithTab(line):
		return "indent with spaces, not tabs"
	case strings.Contains(indentOf(line), "\u00a0"):
		return fmt.Sprintf("line %d is indented with no-break spaces, perhaps copied from a web page; use plain spaces", number)
	case strings.Contains(indentOf(lineOf(data, number-1)), "\u00a0"):
		return fmt.Sprintf("line %d is indented with no-break spaces, perhaps copied from a web page; use plain spaces", number-1)
	case tagged.MatchString(line):
		return "quote a string that starts with !"
	case strings.Contains(text, "expected <document start>"):
		return "add a --- line between documents"
	case strings.Contains(text, "cannot start any token"):
		return "quote a string that starts with @, % or `"
	case strings.Contains(text, "scanning an alias"), strings.HasPrefix(text, "unknown anchor"):
		return "quote a string that starts with *"
	case strings.Contains(text, "scanning an anchor"):
		return "quote a string that starts with &"
	case strings.Contains(text, "scanning a quoted scalar"):
		return "close the quote"
	case strings.Contains(text, "parsing a flow sequence"):
		return "close the bracket, and quote any string that contains a comma, a bracket or a colon"
	case strings.Contains(text, "parsing a flow mapping"):
		return "close the brace, and quote any string that contains a comma, a brace or a colon"
	case strings.Contains(text, "mapping values are not allowed"):
		return colonSlip(data, number)
	case strings.Contains(text, "expected ':'"):
		return "put a colon and a space after each key"
	case strings.Contains(text, "expected '-' indicator"):
		return "align all items of the list, and start each with a dash and a space"
	case strings.Contains(text, "did not find expected key"):
		return keySlip(line, number)
	}
	return ""
}

// colonSlip is about a colon where none may stand.
func colonSlip(data []byte, number int) string {
	line := lineOf(data, number)
	if name, value, found := strings.Cut(strings.TrimSpace(line), ": "); found && strings.Contains(value, ": ") && !strings.ContainsAny(name, `"'`) {
		return `quote a string that contains a colon followed by a space`
	}
	return fmt.Sprintf("check the indentation of line %d, and that the key on the previous line ends with a colon", number)
}

// keySlip is about a line that is no field of what it stands in.
func keySlip(line string, number int) string {
	if bracketed.MatchString(line) {
		return "quote a string that starts with a bracket or a brace"
	}
	if quoted.MatchString(line) {
		return "quote the whole string, and escape any quote inside it"
	}
	return fmt.Sprintf("check the indentation of line %d", number)
}

var (
	tagged    = regexp.MustCompile(`^[^"'#]*[:-] +!`)
	bracketed = regexp.MustCompile(`[:-] +[\[{].*[\]}][^\s,\]}]`)
	quoted    = regexp.MustCompile(`[:-] +["'].*["'] *[^\s#]`)
)

// conflict finds the first mark of a merge that was not settled; 0 when there is none.
func conflict(data []byte) int {
	number := 0
	for line := range bytes.Lines(data) {
		number++
		if bytes.HasPrefix(line, []byte("<<<<<<< ")) || bytes.HasPrefix(line, []byte(">>>>>>> ")) {
			return number
		}
	}
	return 0
}

// lineOf gives a line of a file by its number, empty where there is none.
func lineOf(data []byte, number int) string {
	if number < 1 {
		return ""
	}
	lines := bytes.SplitN(data, []byte("\n"), number+1)
	if number > len(lines) {
		return ""
	}
	return string(lines[number-1])
}

func indentOf(line string) string {
	return line[:len(line)-len(strings.TrimLeft(line, " \t\u00a0"))]
}

func startsWithTab(line string) bool { return strings.Contains(indentOf(line), "\t") }
