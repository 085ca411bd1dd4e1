package main

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/printable"
)

// The rules of what is printed:
//
//   - answers go to standard output, and nothing else does: a command's output can be piped;
//   - progress, warnings and errors go to standard error;
//   - what came from a repository, a node or a bucket has its control characters taken out first;
//   - colours are for a terminal only, and NO_COLOR and TERM=dumb turn them off;
//   - a secret is never printed.

// terminal is where a command reads and prints.
type terminal struct {
	in          io.Reader
	out, err    io.Writer
	interactive bool // a person can answer a question
}

func newTerminal(in, out, err *os.File) *terminal {
	return &terminal{
		in: in, out: out, err: err,
		interactive: term.IsTerminal(int(in.Fd())) && term.IsTerminal(int(err.Fd())),
	}
}

// clean takes out of a text what could do something to a terminal.
func (t *terminal) clean(text string) string { return printable.Text(text) }

// What is noted at a flag -o: the forms that the command has, and the flag without which, or with which, it has none but the first.
const (
	formsNote    = "forms"
	onlyWithNote = "forms-only-with"
	notWithNote  = "forms-not-with"
)

// addOutput adds the flag -o. The first form is the one that is printed where none is asked for.
func addOutput(flags *pflag.FlagSet, to *string, forms ...string) {
	flags.StringVarP(to, "output", "o", forms[0], "output format: "+plural.Join(forms, "or"))
	flags.Lookup("output").Annotations = map[string][]string{formsNote: forms}
}

// outputOnlyWith says that -o means something only where another flag is given, outputNotWith that it means nothing there.
func outputOnlyWith(flags *pflag.FlagSet, other string) {
	flag := flags.Lookup("output")
	flag.Usage += "; requires --" + other
	flag.Annotations[onlyWithNote] = []string{other}
}

func outputNotWith(flags *pflag.FlagSet, other string) {
	flags.Lookup("output").Annotations[notWithNote] = []string{other}
}

// checkOutput refuses a format that the command did not pass to addOutput.
func checkOutput(flags *pflag.FlagSet) error {
	flag := flags.Lookup("output")
	explain, _ := flags.GetString("explain") // 'validate --explain' ignores the format.
	if flag == nil || explain != "" || slices.Contains(flag.Annotations[formsNote], flag.Value.String()) {
		return nil
	}
	return usageError(fmt.Errorf("unknown output format %s", flag.Value), "use "+plural.Join(flag.Annotations[formsNote], "or"))
}
