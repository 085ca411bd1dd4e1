package screen

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-runewidth"
)

const (
	// minColumns is the narrowest terminal for which wrapping helps.
	minColumns = 40
	// minText is the narrowest column in which wrapped text is still easy to read.
	minText = 20
)

var (
	colorCode = regexp.MustCompile("\x1b\\[[0-9;]*m")
	// excerpt matches the margin of a line that is quoted from a file or a log.
	excerpt   = regexp.MustCompile(`^ +\d* ?\| `)
	softBreak = regexp.MustCompile(`(?m)^\S.*(?:\n(?:[^\s-]|-\S).*)+`)
	// widths does not depend on the locale, so that the same text always wraps in the same way.
	widths = &runewidth.Condition{StrictEmojiNeutral: true}
)

// Width returns the number of columns that text takes at a terminal.
func Width(text string) int {
	return widths.StringWidth(colorCode.ReplaceAllString(text, ""))
}

// Wrap breaks a line at spaces, and indents what continues it. A word or command that is too long
// stays whole: the terminal then folds it without adding a newline, so it can still be copied.
func Wrap(line string, columns int) []string {
	if columns < minColumns {
		return []string{line}
	}
	// Tabs and carriage returns move the cursor by an amount that only the terminal knows.
	if Width(line) <= columns || strings.ContainsAny(line, "\t\r") {
		return []string{line}
	}
	if excerpt.MatchString(colorCode.ReplaceAllString(line, "")) {
		return []string{line}
	}
	lead, hang := hanging(line, columns)
	lines := fill(line[len(lead):], columns-Width(lead), columns-hang)
	lines[0] = lead + lines[0]
	for n := 1; n < len(lines); n++ {
		lines[n] = strings.Repeat(" ", hang) + lines[n]
	}
	return lines
}

// Unwrap joins the lines of each paragraph, so that they can be wrapped at another width. It keeps
// indented lines and list items.
func Unwrap(text string) string { return softBreak.ReplaceAllStringFunc(text, joinLines) }

func joinLines(paragraph string) string { return strings.ReplaceAll(paragraph, "\n", " ") }

// hanging returns the start of a line that is not wrapped, and the indentation of the lines that continue it.
func hanging(line string, columns int) (lead string, hang int) {
	text := strings.TrimLeft(line, " ")
	indent := line[:len(line)-len(text)]
	if isCommand(text) {
		return indent, len(indent)
	}
	// A gap separates aligned columns, such as a flag and its description. The last column is wrapped.
	if gap := strings.LastIndex(strings.TrimRight(text, " "), "  "); gap >= 0 {
		aligned := indent + text[:gap+2]
		if columns-Width(aligned) >= minText {
			return aligned, Width(aligned)
		}
	}
	if first, _ := utf8.DecodeRuneInString(text); indent == "" && unicode.IsUpper(first) {
		return "", 0 // It is a paragraph, and not an item.
	}
	return indent, min(len(indent)+2, columns-minText)
}

// Fill breaks text at spaces into lines without indentation.
func Fill(text string, columns int) []string { return fill(text, columns, columns) }

// fill distributes text over lines. The first has its own width.
func fill(text string, first, rest int) []string {
	lines := []string{""}
	room := first
	for _, piece := range pieces(text, rest) {
		last := &lines[len(lines)-1]
		if *last != "" && Width(*last+strings.TrimRight(piece, " ")) > room {
			*last = strings.TrimRight(*last, " ")
			lines = append(lines, piece)
			room = rest
			continue
		}
		*last += piece
	}
	return lines
}
