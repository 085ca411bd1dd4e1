package secretscmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/editor"
	"ichor.maesh.dev/cmd/ichor/internal/author/secretedit"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
)

type editFlags struct {
	identities         []string
	recipients, resume string
}

func secretsEditCommand(a *cli.App) *cobra.Command {
	f := &editFlags{}
	cmd := &cobra.Command{
		Use:   "edit FILE",
		Short: "Edit an encrypted file",
		Long: `Opens the plaintext in SOPS_EDITOR or EDITOR (default: vim, nano or vi), validates the result, and
encrypts it for the same recipients. The values of a secrets bundle cannot be changed. FILE may be
relative to the top of the checkout.

The plaintext is in a private directory in XDG_RUNTIME_DIR, or else TMPDIR, until the editor exits.
If Ichor is killed, the next edit removes it. An unsaved edit is kept, encrypted, as
TMPDIR/ichor-unsaved-*.age. If FILE has changed since, --resume marks the conflicts.`,
		Example: "  ichor secrets edit clusters/prod/patches/registry-ghcr.io.age\n  EDITOR='code --wait' ichor secrets edit clusters/prod/s3.age",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return secretsEdit(cmd.Context(), a, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&f.recipients, "recipients", "", "file with one recipient per line (default: the nearest recipients.txt in the checkout)")
	flags.StringVar(&f.resume, "resume", "", "start from this unsaved edit")
	return cmd
}

func secretsEdit(ctx context.Context, a *cli.App, f *editFlags, name string) error {
	program, err := editor.Find(a.Getenv, a.Interactive)
	if err != nil {
		return err
	}
	identities, err := sealed.LoadIdentities(f.identities...)
	if err != nil {
		return failure.New(fmt.Errorf("--age-identity: %w", err), "")
	}
	name = secretedit.Find(name)
	file, err := secretedit.Open(ctx, name, secretedit.Options{Identities: identities, Recipients: f.recipients, Home: userconfig.Home(a.Getenv), Paths: a.Paths})
	if err != nil {
		return err
	}
	defer file.Close()
	text := file.Plain
	if f.resume != "" {
		if text, err = file.Resume(f.resume); err != nil {
			return err
		}
	}
	// No signal may end the process until the edit is saved or kept.
	ctx, release := program.HoldSignals()
	defer release()
	text, err = editUntilValid(ctx, a, program, file, text)
	changed := !bytes.Equal(text, file.Plain)
	if err == nil && changed {
		err = file.Save(text)
	}
	switch {
	case err != nil && changed:
		return f.setAside(file, name, text, err)
	case err != nil:
		return fmt.Errorf("%s was not changed: %w", name, err)
	case changed:
		fmt.Fprintf(a.Err, "Encrypted %s for %s\n", a.Clean(name), plural.Count(len(file.Recipients), "recipient"))
	default:
		fmt.Fprintf(a.Err, "%s is unchanged\n", a.Clean(name))
	}
	return nil
}

// editUntilValid returns the user's last text, even with an error.
func editUntilValid(ctx context.Context, a *cli.App, program *editor.Editor, file *secretedit.File, text []byte) ([]byte, error) {
	for {
		var err error
		if text, err = program.Edit(ctx, file.PlainName(), text); err != nil || bytes.Equal(text, file.Plain) {
			return text, err
		}
		verdict := file.Check(text)
		if len(verdict.Problems) == 0 {
			return text, reportBroken(a, verdict)
		}
		for _, problem := range verdict.Problems {
			fmt.Fprintln(a.Err, a.Clean(problem.Error()))
		}
		if !editAgain(ctx, a) {
			return text, failure.Refuse(errors.New("the edit is not valid, so nothing was changed"), "")
		}
	}
}

// reportBroken prints the errors of other files that prevent validation. Only a repair may be saved
// in spite of them, because two broken files would otherwise block each other.
func reportBroken(a *cli.App, verdict secretedit.Verdict) error {
	if len(verdict.Broken) == 0 {
		return nil
	}
	for _, broken := range verdict.Broken {
		fmt.Fprintln(a.Err, a.Clean(broken.Error()))
	}
	if !verdict.Repairs {
		return failure.Refuse(errors.New("cannot validate the edit until the errors above are fixed, so nothing was changed"), "")
	}
	fmt.Fprintln(a.Err, "The patch was checked only on its own; fix the errors above, and run 'ichor validate'")
	return nil
}

func editAgain(ctx context.Context, a *cli.App) bool {
	if !a.Interactive || ctx.Err() != nil {
		return false
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	fmt.Fprint(a.Err, "Edit again? [Y/n] ")
	answer, err := a.ReadLine(ctx)
	return err == nil && !slices.Contains([]string{"n", "no"}, strings.ToLower(answer))
}

// setAside keeps an edit that was not saved, and adds the command that resumes it to the error.
func (f *editFlags) setAside(file *secretedit.File, name string, text []byte, cause error) error {
	kept, err := file.SetAside(text)
	if err != nil {
		return fmt.Errorf("%w; cannot keep your edit: %w", cause, err)
	}
	command := "ichor secrets edit " + remedy.Quote(name) + " --resume " + remedy.Quote(kept)
	if f.recipients != "" {
		command += " --recipients " + remedy.Quote(f.recipients)
	}
	for _, identity := range f.identities {
		command += " --age-identity " + remedy.Quote(identity)
	}
	return &cli.ExitError{Code: cli.AsExit(cause).Code, Err: cause, Hint: "your edit is kept, encrypted; to continue it, run: " + command}
}
