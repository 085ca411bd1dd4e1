package cli

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/text/printable"
)

// The rules of what is printed:
//
//   - answers go to standard output, and nothing else does: a command's output can be piped;
//   - progress, warnings and errors go to standard error;
//   - what came from a repository, a node or a bucket has its control characters taken out first;
//   - colours are for a terminal only, and NO_COLOR and TERM=dumb turn them off;
//   - a terminal gets wrapped text and fitted tables, but data, logs and pipes are left as they are;
//   - a secret is never printed.

// Terminal is where a command reads and prints.
type Terminal struct {
	In          io.Reader
	Out, Err    io.Writer
	Interactive bool // a person can answer a question
}

func NewTerminal(in, out, err *os.File) *Terminal {
	return &Terminal{
		In: in, Out: screen.New(out, sizeOf(out)), Err: screen.New(err, sizeOf(err)),
		Interactive: term.IsTerminal(int(in.Fd())) && term.IsTerminal(int(err.Fd())),
	}
}

// sizeOf returns nil unless the file is a terminal.
func sizeOf(file *os.File) screen.Size {
	fd := int(file.Fd())
	if !term.IsTerminal(fd) {
		return nil
	}
	return func() (int, int) {
		columns, lines, _ := term.GetSize(fd) // A failure gives zero.
		return columns, lines
	}
}

// PrintCommand prints a line with a command. It is never wrapped, so that the command can be pasted.
func PrintCommand(w io.Writer, format string, args ...any) {
	fmt.Fprintf(screen.Verbatim(w), format+"\n", args...)
}

// Data returns standard output for text that a program reads, or that a person copies to a file.
func (t *Terminal) Data() io.Writer { return screen.Verbatim(t.Out) }

// Table returns a table on standard output. A narrow terminal omits the optional columns, unless
// --verbose is set.
func (a *App) Table(optional ...string) *screen.Table {
	if a.Verbose {
		return screen.NewTable(a.Out)
	}
	return screen.NewTable(a.Out, optional...)
}

// Clean takes out of a text what could do something to a terminal.
func (t *Terminal) Clean(text string) string { return printable.Text(text) }

// CommittedLocally is what a command prints instead of pushing, in a checkout without a remote.
const CommittedLocally = "Committed. There is no remote to push to; run 'ichor apply', unless an agent watches this checkout."
