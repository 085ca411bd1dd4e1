// Package screen fits text to a terminal. It wraps lines at words, keeps commands, paths and hashes
// whole, and fits tables to the width. Text for a pipe or a file is never changed.
package screen

import (
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Size returns the size of a terminal, which can change between calls. Zero means that it is not known.
type Size func() (columns, lines int)

// writer is a terminal. It keeps no partial line, because a prompt must appear at once.
type writer struct {
	out      io.Writer
	size     Size
	verbatim bool
}

// Open returns a writer that wraps lines if the file is a terminal, and otherwise the file itself.
func Open(file *os.File) io.Writer {
	fd := int(file.Fd())
	if !term.IsTerminal(fd) {
		return file
	}
	return New(file, func() (int, int) {
		columns, lines, err := term.GetSize(fd)
		if err != nil {
			return 0, 0
		}
		return columns, lines
	})
}

// New returns a writer for a terminal of the given size. Each call of Write must begin a line.
func New(out io.Writer, size Size) io.Writer { return &writer{out: out, size: size} }

// Verbatim returns a writer to the same place that wraps nothing. It is for data, logs and commands.
func Verbatim(w io.Writer) io.Writer {
	if terminal, ok := w.(*writer); ok {
		return &writer{out: terminal.out, size: terminal.size, verbatim: true}
	}
	return w
}

// Through returns a writer to out that wraps as the terminal behind it does.
func Through(out, behind io.Writer) io.Writer {
	if terminal, ok := behind.(*writer); ok {
		return &writer{out: out, size: terminal.size, verbatim: terminal.verbatim}
	}
	return out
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
	terminal, ok := w.(*writer)
	if !ok || terminal.verbatim {
		return 0
	}
	columns, _ := terminal.size()
	if columns < minColumns {
		return 0
	}
	return columns
}

func (w *writer) Write(data []byte) (int, error) {
	columns := Columns(w)
	if columns == 0 {
		return w.out.Write(data)
	}
	var lines []string
	var diff diffTracker
	continued := false
	for line := range strings.SplitSeq(string(data), "\n") {
		// A backslash continues a command on the next line.
		continues := strings.HasSuffix(line, ` \`)
		if diff.next(line) || continued || continues {
			lines = append(lines, line)
		} else {
			lines = append(lines, Wrap(line, columns)...)
		}
		continued = continues
	}
	if _, err := io.WriteString(w.out, strings.Join(lines, "\n")); err != nil {
		return 0, err
	}
	return len(data), nil
}
