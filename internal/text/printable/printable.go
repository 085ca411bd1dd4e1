// Package printable makes text that comes from a repository, a node, or a bucket safe to show on a terminal.
//
// Such text is written by others. A name in a YAML file may hold an escape sequence that clears the screen, a carriage
// return that overwrites a refusal with an approval, or a bidirectional override that shows a digest backwards. [Text]
// leaves what can be read and drops what only acts.
package printable

import (
	"regexp"
	"strings"
	"unicode"
)

// Text gives s without control characters, terminal escape sequences, bidirectional controls and other invisible
// format characters. Line breaks and tabs become one space, so that one value stays on one line; bytes that are not
// UTF-8 become U+FFFD. Text that has none of these is returned as it is.
func Text(s string) string { return clean(s, false) }

// Lines is Text for text of several lines: line feeds and tabs stay. A carriage return before a line feed is dropped.
func Lines(s string) string { return clean(s, true) }

// Truncate cuts s after limit runes and marks the cut with an ellipsis.
func Truncate(s string, limit int) string {
	if runes := []rune(s); len(runes) > limit {
		return string(runes[:limit]) + "…"
	}
	return s
}

// Shorten limits s to that many bytes by replacing its middle with an ellipsis. It keeps more of the
// end than of the start, because a wrapped error has its cause there.
func Shorten(s string, limit int) string {
	const ellipsis = "…"
	if len(s) <= limit {
		return s
	}
	room := max(0, limit-len(ellipsis))
	head := room / 3
	tail := room - head
	return strings.ToValidUTF8(s[:head], "") + ellipsis + strings.ToValidUTF8(s[len(s)-tail:], "")
}

// escapeSequence matches a control sequence, a string such as a window title, or a simple escape (ECMA-48).
// A string that does not end on its line loses only its introducer, so it cannot hide the text after it.
var escapeSequence = regexp.MustCompile(`\x1b(?:\[[ -?]*[@-~]?|[\]PX^_](?:[^\a\n\x1b]*(?:\a|\x1b\\))?|[ -/]*[0-~])`)

func clean(s string, keepLines bool) string {
	if isPlain(s) {
		return s
	}
	return strings.Map(func(r rune) rune {
		switch {
		case keepLines && (r == '\n' || r == '\t'):
			return r
		case r == '\n', r == '\t', r == '\r':
			return ' '
		case acts(r):
			return -1
		}
		return r
	}, escapeSequence.ReplaceAllString(strings.ReplaceAll(s, "\r\n", "\n"), ""))
}

// isPlain is the quick answer for nearly all text: printable ASCII only.
func isPlain(s string) bool {
	for i := range len(s) {
		if s[i] < 0x20 || s[i] > 0x7e {
			return false
		}
	}
	return true
}

// acts says whether a rune changes how others are shown instead of showing something: C0 and C1 controls, DEL, and all
// format characters (bidirectional controls, zero-width characters, the soft hyphen, tags, the byte order mark), and
// the line and paragraph separators.
func acts(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || r == '\u2028' || r == '\u2029' || isVariationSelector(r)
}

func isVariationSelector(r rune) bool {
	return r >= 0xfe00 && r <= 0xfe0f || r >= 0xe0100 && r <= 0xe01ef
}
