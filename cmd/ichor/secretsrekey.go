package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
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

func (a *app) secretsRekeyCommand() *cobra.Command {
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
			return a.secretsRekey(cmd.Context(), f, a.fleet.Dir)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	addOutput(flags, &f.output, "text", "json")
	return cmd
}

func (a *app) secretsRekey(ctx context.Context, f *rekeyFlags, path string) error {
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
	a.printRekey(r)
	if err := a.agree(ctx, f.yes, fmt.Sprintf("Re-encrypt %s?", plural.Count(len(r.Files), "file"))); err != nil {
		return err
	}
	if err := r.Apply(ctx); err != nil {
		return err
	}
	return a.printRekeyed(f, r, repo.Checkout != nil)
}

// printRekey shows what would change, before it does.
func (a *app) printRekey(r *rekey.Plan) {
	removed := false
	for _, file := range r.Files {
		fmt.Fprintf(a.err, "%s is encrypted for %s; %s lists %d\n", a.clean(file.Name), plural.Count(file.RecipientsBefore, "recipient"), a.clean(file.RecipientsFile), len(file.Recipients))
		switch {
		case file.HistoryProblem != "":
			fmt.Fprintf(a.err, "  previous recipients unknown: %s\n", a.clean(file.HistoryProblem))
		case len(file.Added)+len(file.Removed) == 0:
			fmt.Fprintf(a.err, "  recipients unchanged since it was encrypted (%.12s)\n", file.Since)
		}
		for _, one := range file.Added {
			fmt.Fprintf(a.err, "  added:   %s\n", a.clean(one))
		}
		for _, one := range file.Removed {
			fmt.Fprintf(a.err, "  removed: %s\n", a.clean(one))
		}
		if !file.Verified {
			fmt.Fprintf(a.err, "  none of your identities is a new recipient; you will not be able to decrypt it\n")
		}
		removed = removed || len(file.Removed) > 0
	}
	for _, one := range r.Notes {
		fmt.Fprintln(a.err, a.clean(one))
	}
	if removed {
		fmt.Fprintln(a.err, "Removed recipients can still decrypt the versions in Git history; rotate the secrets to "+
			"revoke their access")
	}
}

// agree asks a yes or no.
func (a *app) agree(ctx context.Context, yes bool, question string) error {
	if yes {
		return nil
	}
	if !a.interactive {
		return failure.New(errors.New("cannot confirm without a terminal; nothing was changed"), "pass --yes")
	}
	fmt.Fprintf(a.err, "%s [y/N] ", question)
	answer, err := a.readLine(ctx)
	if err != nil {
		return failure.New(fmt.Errorf("cannot read the answer; nothing was changed: %w", err), "")
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(answer)) {
		return failure.Refuse(errors.New("nothing was changed"), "")
	}
	return nil
}

func (a *app) printRekeyed(f *rekeyFlags, r *rekey.Plan, inGit bool) error {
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
		fmt.Fprintf(a.out, "Encrypted %s for %s; %s\n", a.clean(file.Name), plural.Count(len(file.Recipients), "recipient"), checked)
	}
	if f.output == "json" {
		return status.WriteJSON(a.out, answers)
	}
	if inGit {
		fmt.Fprintln(a.err, "Commit the encrypted files together with recipients.txt")
	}
	return nil
}
