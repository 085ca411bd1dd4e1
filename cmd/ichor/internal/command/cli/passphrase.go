package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"ichor.maesh.dev/internal/secret/sealed"
)

var errNoTerminal = errors.New("cannot prompt without a terminal")

// KeyTerminal returns the prompts for protected age keys. The agent has none: it must restart
// without a person.
func (a *App) KeyTerminal(cmd *cobra.Command) *sealed.Terminal {
	if cmd.Name() == "agent" {
		return nil
	}
	return &sealed.Terminal{Messages: a.Err, Ask: func(prompt string) ([]byte, error) { return a.askPassphrase(cmd.Context(), prompt) }}
}

// askPassphrase asks on the terminal itself, whatever standard input and output are, and shows nothing of the answer.
func (a *App) askPassphrase(ctx context.Context, prompt string) ([]byte, error) {
	in, out, err := openTerminal()
	if err != nil {
		return nil, errNoTerminal
	}
	defer in.Close()
	defer out.Close()
	before, err := term.GetState(int(in.Fd()))
	if err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	fmt.Fprint(out, prompt)
	defer fmt.Fprintln(out)
	passphrase, err := interruptibly(ctx, func() ([]byte, error) { return term.ReadPassword(int(in.Fd())) })
	if ctx.Err() != nil {
		_ = term.Restore(int(in.Fd()), before)
	}
	return passphrase, err
}

// openTerminal opens the terminal that the program was started from, for reading and for writing.
func openTerminal() (in, out *os.File, err error) {
	read, write := "/dev/tty", "/dev/tty"
	if runtime.GOOS == "windows" {
		read, write = "CONIN$", "CONOUT$"
	}
	if in, err = os.OpenFile(read, os.O_RDWR, 0); err != nil {
		return nil, nil, err
	}
	if out, err = os.OpenFile(write, os.O_RDWR, 0); err != nil {
		in.Close()
		return nil, nil, err
	}
	return in, out, nil
}
