// Package screen fits text and tables to a terminal. Text for a pipe or a file is never changed.
// A command must be in quotes, or go to a [Verbatim] writer, as must diffs and data.
package screen

import (
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/mitchellh/go-wordwrap"
)

// Wrapping helps only on a terminal of minColumns, and only where the text has minText of them.
const minColumns, minText = 40, 20

// Size returns the size of a terminal, which can change between calls. Zero means that it is not known.
type Size func() (columns, lines int)

type writer struct {
	out      io.Writer
	size     Size
	verbatim bool
}

// New returns a writer that wraps for a terminal, or out if size is nil. Each write must begin a line.
func New(out io.Writer, size Size) io.Writer {
	if size == nil {
		return out
	}
	return &writer{out: out, size: size}
}

// Verbatim returns a writer to the same place that wraps nothing.
func Verbatim(w io.Writer) io.Writer {
	if terminal, ok := w.(*writer); ok {
		return &writer{out: terminal.out, size: terminal.size, verbatim: true}
	}
	return w
}

// SizeOf returns the size of the terminal that w writes to, or nil if w is not a terminal.
func SizeOf(w io.Writer) Size {
	if terminal, ok := w.(*writer); ok {
		return terminal.size
	}
	return nil
}

// Columns returns the width at which w wraps, or zero if it does not.
func Columns(w io.Writer) int {
	if terminal, ok := w.(*writer); ok && !terminal.verbatim {
		if columns, _ := terminal.size(); columns >= minColumns {
			return columns
		}
	}
	return 0
}

func (w *writer) Write(data []byte) (int, error) {
	lines, columns := strings.Split(string(data), "\n"), Columns(w)
	for n, line := range lines {
		lines[n] = Wrap(line, columns)
	}
	_, err := io.WriteString(w.out, strings.Join(lines, "\n"))
	return len(data), err
}

// quotation matches quoted text. Single quotes can contain the quoted arguments of a command.
var quotation = regexp.MustCompile("`[^`]*`" + `|\B"[^"]*"|\B'(?:[ =]'[^']*'(?:\\''[^']*')*|\b'\b|[^'])*'`)

// Wrap breaks a line at spaces outside of quotes. It continues under the last of any aligned columns,
// at the margin for a paragraph, and otherwise indented. The terminal folds what stays too long.
func Wrap(line string, columns int) string {
	// Tabs and carriage returns move the cursor by an amount that only the terminal knows.
	if columns < minColumns || utf8.RuneCountInString(line) <= columns || strings.ContainsAny(line, "\t\r") {
		return line
	}
	// NUL stands for a space that must not break. Callers print no control characters.
	line = quotation.ReplaceAllStringFunc(line, func(quoted string) string { return strings.ReplaceAll(quoted, " ", "\x00") })
	start := len(line) - len(strings.TrimLeft(line, " "))
	hang := min(start+2, columns-minText)
	if last := lastColumn(line); last > start && columns-utf8.RuneCountInString(line[:last]) >= minText {
		start, hang = last, utf8.RuneCountInString(line[:last])
	} else if 'A' <= line[0] && line[0] <= 'Z' {
		hang = 0
	}
	wrapped := wordwrap.WrapString(line[start:], uint(columns-hang))
	return strings.NewReplacer("\n", "\n"+strings.Repeat(" ", hang), "\x00", " ").Replace(line[:start] + wrapped)
}

// lastColumn returns the offset after the last gap of two spaces, or zero.
func lastColumn(line string) int {
	return strings.LastIndex("  "+strings.TrimRight(line, " "), "  ")
}
