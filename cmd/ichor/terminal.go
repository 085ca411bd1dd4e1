package main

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

// terminal is where a command reads and prints.
type terminal struct {
	in          io.Reader
	out, err    io.Writer
	interactive bool // a person can answer a question
}

func newTerminal(in, out, err *os.File) *terminal {
	return &terminal{
		in: in, out: screen.New(out, sizeOf(out)), err: screen.New(err, sizeOf(err)),
		interactive: term.IsTerminal(int(in.Fd())) && term.IsTerminal(int(err.Fd())),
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

// printCommand prints a line with a command. It is never wrapped, so that the command can be pasted.
func printCommand(w io.Writer, format string, args ...any) {
	fmt.Fprintf(screen.Verbatim(w), format+"\n", args...)
}

// data returns standard output for text that a program reads, or that a person copies to a file.
func (t *terminal) data() io.Writer { return screen.Verbatim(t.out) }

// table returns a table on standard output. A narrow terminal omits the optional columns, unless
// --verbose is set.
func (a *app) table(optional ...string) *screen.Table {
	if a.verbose {
		return screen.NewTable(a.out)
	}
	return screen.NewTable(a.out, optional...)
}

// clean takes out of a text what could do something to a terminal.
func (t *terminal) clean(text string) string { return printable.Text(text) }
