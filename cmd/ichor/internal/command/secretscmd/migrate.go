package secretscmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/migrate"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

type migrateFlags struct {
	fleet, contract string
	identities      []string
	dryRun          bool
}

func MigrateCommand(a *cli.App) *cobra.Command {
	f := &migrateFlags{}
	cmd := &cobra.Command{
		Use:   "migrate CLUSTER",
		Short: "Convert a cluster's patches to the documents of contract v1.14",
		Long: `Rewrites the patches of a cluster for contract v1.14, sets spec.contract, and adds patches that turn
off the new defaults. It writes nothing unless each machine's config means the same as before, apart
from the differences that it lists. It edits files and contacts no machine.

If the cluster already has that contract, it converts the patches that use the old form.`,
		Example: `  ichor migrate prod --contract v1.14 --age-identity key.txt
  ichor migrate prod --age-identity key.txt`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return runMigrate(a, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.contract, "contract", "", "the new contract, which must be v1.14 (default: the cluster's)")
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "list the files and differences, but write nothing")
	return cmd
}

func runMigrate(a *cli.App, f *migrateFlags, name string) error {
	fleet, cluster, err := clusterOfCheckout(a, f.fleet, name)
	if err != nil {
		return err
	}
	if current := cluster.Spec.ContractVersion(); f.contract == "" && current != moves.Contract {
		return failure.New(fmt.Errorf("%s has contract %s", name, current), "pass --contract "+moves.Contract+" to raise it")
	}
	if f.contract != "" && f.contract != moves.Contract {
		return failure.New(fmt.Errorf("cannot migrate to contract %q", f.contract), "pass --contract "+moves.Contract)
	}
	identities, err := setup.LoadIdentities(f.identities)
	if err != nil {
		return err
	}
	plan, err := migrate.Prepare(fleet, cluster, identities)
	if err != nil {
		return err
	}
	if len(plan.Files) == 0 {
		fmt.Fprintf(a.Out, "%s has contract %s, and no patch needs to be converted.\n", name, plan.From)
		return nil
	}
	if !f.dryRun {
		if err := plan.Write(f.fleet); err != nil {
			return err
		}
	}
	printMigration(a, plan, f.dryRun)
	return nil
}

func printMigration(a *cli.App, plan *migrate.Plan, dryRun bool) {
	edited, created, next := "Edited", "Created", "Review the changes with 'git diff' and 'ichor plan --base HEAD', then commit them."
	if dryRun {
		edited, created, next = "Would edit", "Would create", "Nothing was written."
	}
	for _, file := range plan.Files {
		fmt.Fprintln(a.Out, map[bool]string{true: created, false: edited}[file.Old == nil], a.Clean(file.Name))
	}
	subject, ending := "config", "."
	if plan.Repaired {
		subject = "patch"
	}
	if len(plan.Differences) > 0 {
		ending = ", except that:"
	}
	fmt.Fprintf(a.Out, "\nEvery %s keeps its meaning%s\n", subject, ending)
	printNotes(a, plan.Differences)
	if plan.Repaired {
		fmt.Fprintln(a.Out, "The defaults of contract "+plan.From+" stay on.\n"+
			"If you have just raised spec.contract by hand, set it back, restore these files, and use --contract.")
	}
	if len(plan.Kept) > 0 {
		fmt.Fprintln(a.Out, "\nThese sections keep the old form, which Talos still accepts:")
		printNotes(a, plan.Kept)
	}
	if plan.Defaults != "" {
		fmt.Fprintln(a.Out, "\nEvery machine must run Talos 1.14 before you merge this. Older versions cannot read the new configs,\nso a machine that has one cannot be downgraded.")
	}
	fmt.Fprintln(a.Out, "\n"+next)
}

func printNotes(a *cli.App, notes []migrate.Note) {
	for _, note := range notes {
		fmt.Fprintf(a.Out, "  - %s (%s)\n", note.Text, plural.List(note.Machines, 3))
	}
}
