package secretscmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/migrate"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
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
		Short: "Convert a cluster's patches to the documents of a newer contract",
		Long: `Rewrites the patches of a cluster for contract v1.14 or v1.15, sets spec.contract, and adds patches
that turn off the new defaults. It writes nothing unless each machine's config means the same as
before, apart from the differences that it lists. It edits files and contacts no machine.

If the cluster already has that contract, it converts the patches that use the old form.`,
		Example: `  ichor migrate prod --contract v1.15 --age-identity key.txt
  ichor migrate prod --age-identity key.txt`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return runMigrate(a, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.contract, "contract", "", "the new contract, v1.14 or v1.15 (default: the cluster's)")
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "list the files and differences, but write nothing")
	return cmd
}

func runMigrate(a *cli.App, f *migrateFlags, name string) error {
	fleet, cluster, err := clusterOfCheckout(a, f.fleet, name)
	if err != nil {
		return err
	}
	contract, err := targetContract(cluster, f.contract)
	if err != nil {
		return err
	}
	identities, err := setup.LoadIdentities(f.identities)
	if err != nil {
		return err
	}
	plan, err := migrate.Prepare(fleet, cluster, contract, identities)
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

// targetContract checks the flag, which may be empty.
func targetContract(cluster *schema.TalosCluster, flag string) (string, error) {
	name, current := cluster.Metadata.Name, cluster.Spec.ContractVersion()
	suggested := moves.Latest
	if !talosrelease.AtLeast(cluster.Spec.TalosVersion, moves.Latest) {
		suggested = moves.Contract
	}
	switch {
	case flag == "" && talosrelease.AtLeast(current, moves.Contract):
		return current, nil
	case flag == "":
		return "", failure.New(fmt.Errorf("%s has contract %s", name, current), "pass --contract "+suggested+" to raise it")
	case flag != moves.Contract && flag != moves.Latest:
		return "", failure.New(fmt.Errorf("cannot migrate to contract %q", flag), "pass --contract "+suggested)
	case !talosrelease.AtLeast(flag, current):
		return "", failure.New(fmt.Errorf("%s already has contract %s, and cannot migrate to an older one", name, current), "omit --contract")
	}
	return flag, nil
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
		fmt.Fprintf(a.Out, "\nEvery machine must run Talos %s before you merge this. Older versions cannot read the new configs,\n"+
			"so a machine that has one cannot be downgraded.\n", strings.TrimPrefix(plan.To, "v"))
	}
	fmt.Fprintln(a.Out, "\n"+next)
}

func printNotes(a *cli.App, notes []migrate.Note) {
	for _, note := range notes {
		fmt.Fprintf(a.Out, "  - %s (%s)\n", note.Text, plural.List(note.Machines, 3))
	}
}
