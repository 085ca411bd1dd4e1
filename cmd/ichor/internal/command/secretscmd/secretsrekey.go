package secretscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
)

// rekeyFlags are the command line of secrets rekey.
type rekeyFlags struct {
	identities []string
	yes        bool
	output     string
}

// rekeyAnswer is one file in -o json. Since and the changes are null where Git doesn't tell.
type rekeyAnswer struct {
	File           string   `json:"file"`
	RecipientsFile string   `json:"recipientsFile"`
	Recipients     int      `json:"recipients"`
	Before         int      `json:"recipientsBefore"`
	Since          *string  `json:"since"`
	Added          []string `json:"added"`
	Removed        []string `json:"removed"`
	// Opened says whether the new file was opened by one of the identities and compared.
	Opened bool `json:"opened"`
}

func secretsRekeyCommand(a *cli.App) *cobra.Command {
	f := &rekeyFlags{}
	cmd := &cobra.Command{
		Use:   "rekey [PATH]",
		Short: "Re-encrypt secrets after a change to recipients.txt",
		Long: `Re-encrypts every *.age file under PATH to the nearest recipients.txt. It first shows the added and
removed recipients, based on Git history, and asks for confirmation. If any file fails, none is
changed.

Removed recipients can still decrypt old versions in Git. To revoke their access, replace the
secrets.`,
		Example: `  ichor secrets rekey --age-identity key.txt
  ichor secrets rekey clusters/prod --age-identity key.txt --yes`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return secretsRekey(cmd.Context(), a, f, a.Fleet.Dir)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	cli.AddOutput(flags, &f.output, "text", "json")
	return cmd
}

func secretsRekey(ctx context.Context, a *cli.App, f *rekeyFlags, path string) error {
	identities, err := sealed.LoadIdentities(f.identities...)
	if err != nil {
		return failure.New(fmt.Errorf("--age-identity: %w", err), "")
	}
	repo, err := change.OpenRepository(path)
	if err != nil {
		return err
	}
	defer func() { _ = repo.Close() }()
	r, err := rekey.Prepare(ctx, repo, path, identities)
	if err != nil {
		return err
	}
	printRekey(a, r)
	if err := agree(ctx, a, f.yes, fmt.Sprintf("Re-encrypt %s?", plural.Count(len(r.Files), "file"))); err != nil {
		return err
	}
	if err := r.Apply(ctx); err != nil {
		return err
	}
	return printRekeyed(a, f, r, repo.Checkout != nil)
}

// printRekey shows what would change, before it does.
func printRekey(a *cli.App, r *rekey.Plan) {
	removed := false
	for _, file := range r.Files {
		fmt.Fprintf(a.Err, "%s is encrypted for %s; %s lists %d\n", a.Clean(file.Name), plural.Count(file.RecipientsBefore, "recipient"), a.Clean(file.RecipientsFile), len(file.Recipients))
		switch {
		case file.HistoryProblem != "":
			fmt.Fprintf(a.Err, "  previous recipients unknown: %s\n", a.Clean(file.HistoryProblem))
		case len(file.Added)+len(file.Removed) == 0:
			fmt.Fprintf(a.Err, "  recipients unchanged since it was encrypted (%.12s)\n", file.Since)
		}
		for _, one := range file.Added {
			fmt.Fprintf(a.Err, "  added:   %s\n", a.Clean(one))
		}
		for _, one := range file.Removed {
			fmt.Fprintf(a.Err, "  removed: %s\n", a.Clean(one))
		}
		if !file.Verified {
			fmt.Fprintf(a.Err, "  none of your identities is a new recipient; you will not be able to decrypt it\n")
		}
		removed = removed || len(file.Removed) > 0
	}
	for _, one := range r.Notes {
		fmt.Fprintln(a.Err, a.Clean(one))
	}
	if removed {
		fmt.Fprintln(a.Err, "Removed recipients can still decrypt the versions in Git history; rotate the secrets to "+
			"revoke their access")
	}
}

// agree asks a yes or no.
func agree(ctx context.Context, a *cli.App, yes bool, question string) error {
	if yes {
		return nil
	}
	if !a.Interactive {
		return failure.New(errors.New("cannot confirm without a terminal; nothing was changed"), "pass --yes")
	}
	fmt.Fprintf(a.Err, "%s [y/N] ", question)
	answer, err := a.ReadLine(ctx)
	if err != nil {
		return failure.New(fmt.Errorf("cannot read the answer; nothing was changed: %w", err), "")
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(answer)) {
		return failure.Refuse(errors.New("nothing was changed"), "")
	}
	return nil
}

func printRekeyed(a *cli.App, f *rekeyFlags, r *rekey.Plan, inGit bool) error {
	answers := []rekeyAnswer{}
	for _, file := range r.Files {
		answer := rekeyAnswer{File: file.Name, RecipientsFile: file.RecipientsFile, Recipients: len(file.Recipients), Before: file.RecipientsBefore, Opened: file.Verified}
		if file.HistoryProblem == "" {
			answer.Since, answer.Added, answer.Removed = &file.Since, append([]string{}, file.Added...), append([]string{}, file.Removed...)
		}
		answers = append(answers, answer)
		if f.output == "json" {
			continue
		}
		checked := "verified that the contents are unchanged"
		if !file.Verified {
			checked = "not verified, because your identities cannot decrypt it"
		}
		fmt.Fprintf(a.Out, "Encrypted %s for %s; %s\n", a.Clean(file.Name), plural.Count(len(file.Recipients), "recipient"), checked)
	}
	if f.output == "json" {
		return status.WriteJSON(a.Out, answers)
	}
	if inGit {
		fmt.Fprintln(a.Err, "Commit the encrypted files together with recipients.txt")
	}
	return nil
}
