package setupcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/author/discovery"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/validate"
)

type approveFlags struct {
	fleet, cluster, by string
	fingerprints       []string
	all, yes, push     bool
}

func ApproveCommand(a *cli.App) *cobra.Command {
	f := &approveFlags{}
	cmd := &cobra.Command{
		Use:   "approve MACHINE... | --all",
		Short: "Approve machines for installation",
		Long: `Shows the fingerprint and disks of each machine and asks for confirmation. It then sets
spec.fingerprint, spec.approved and spec.approvalDecision, and changes no other line.

The machines must be in maintenance mode. Compare each fingerprint with the machine's console: an
approved machine receives the cluster's secrets. Approve a machine again if it was wiped, lost its
config, or rebooted before it was installed. --all lists such machines, but you must name them.`,
		Example: "  ichor approve cp-1 cp-2 cp-3\n  ichor approve --all --push",
		RunE:    func(cmd *cobra.Command, args []string) error { return runApprove(cmd.Context(), a, f, args) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cluster, "cluster", "", "select machines of this cluster only")
	flags.BoolVar(&f.all, "all", false, "approve all unapproved machines")
	flags.StringVar(&f.by, "approved-by", "", "approver to record (default: your Git email address)")
	flags.StringArrayVar(&f.fingerprints, "fingerprint", nil, "expected fingerprint, as MACHINE=FINGERPRINT; replaces the prompt if given for every machine")
	flags.BoolVarP(&f.yes, "yes", "y", false, "trust the reported fingerprints without asking")
	flags.BoolVar(&f.push, "push", false, "commit the edited files, and push the current branch if there is a remote")
	return cmd
}

func runApprove(ctx context.Context, a *cli.App, f *approveFlags, names []string) error {
	if f.all == (len(names) > 0) {
		return failure.New(errors.New("specify either machine names or --all"), "see 'ichor approve --help'")
	}
	tree := worktree.Tree{Dir: f.fleet, Prompts: a.Interactive}
	if f.push {
		if err := tree.CanCommit(ctx); err != nil {
			return fmt.Errorf("--push: %w", err)
		}
	}
	repo, err := change.OpenRepository(f.fleet, a.Paths...)
	if err != nil {
		return err
	}
	defer func() { _ = repo.Close() }()
	tree.Dir = repo.Dir
	fleet, problems := repo.Load()
	if len(problems) > 0 {
		return failure.New(fmt.Errorf("%s:%d: %s", problems[0].File, problems[0].Line, problems[0].Message), "run 'ichor validate' and correct the errors")
	}
	if len(fleet.Clusters) == 0 {
		return failure.New(fmt.Errorf("no cluster found in %q", f.fleet), "run this in a checkout of the fleet repository, or set --fleet")
	}
	candidates, err := inspectMachines(ctx, a, fleet, f.cluster, names)
	if err != nil {
		return err
	}
	wiped := f.all && nameWipedMachines(ctx, a, fleet, f)
	if len(candidates) == 0 && wiped {
		return failure.Refuse(errors.New("nothing was approved, because --all does not renew an approval"), "approve the machines by name")
	}
	if len(candidates) == 0 {
		fmt.Fprintln(a.Out, "No unapproved machines; nothing was changed or pushed.")
		return nil
	}
	rules, err := a.Engine()
	if err != nil {
		return err
	}
	edits, err := approval.Plan(fleet, rules, candidates, schema.ApprovalDecision{At: a.Clock.Now(), By: cmp.Or(f.by, UserName(ctx, a, f.fleet))})
	if err != nil {
		return err
	}
	if f.push {
		if err := checkApprovalCommit(repo, rules, edits, tree.CountUnpushed(ctx)); err != nil {
			return err
		}
	}
	var approved []string
	for _, c := range candidates {
		printCandidate(a, c)
		approved = append(approved, c.Machine.Metadata.Name)
	}
	if err := confirmApproval(ctx, a, f, candidates); err != nil {
		return err
	}
	files, err := applyEdits(repo.Dir, edits)
	if err != nil {
		return err
	}
	list := strings.Join(approved, ", ")
	fmt.Fprintf(a.Out, "Approved %s.\n", list)
	if !f.push {
		fmt.Fprintf(a.Out, "Commit and push %s.\n", a.Clean(strings.Join(files, " ")))
		return nil
	}
	if err := tree.Commit(ctx, "Approve "+list, files); err != nil {
		return failure.New(err, "the files are edited; commit and push them")
	}
	if tree.IsLocal(ctx) {
		fmt.Fprintln(a.Out, cli.CommittedLocally)
		return nil
	}
	branch, err := tree.Push(ctx)
	if err != nil {
		return failure.New(err, "the approval is committed; resolve the error and run 'git push', or if the branch is protected, "+
			"run 'git push origin HEAD:refs/heads/approve-"+approved[0]+"' and merge that branch")
	}
	fmt.Fprintf(a.Out, "Pushed branch %s.\n", a.Clean(branch))
	return nil
}

// checkApprovalCommit validates the commit of --push, which leaves out all other edits in the working tree.
// The push also delivers the unpushed commits before it.
func checkApprovalCommit(repo *change.Repository, rules *validate.Engine, edits []approval.Edit, unpushed int) error {
	files := map[string][]byte{}
	for _, edit := range edits {
		files[edit.File] = edit.After
	}
	if err := repo.CheckCommit(rules, files); err != nil {
		return failure.Refuse(fmt.Errorf("nothing was approved, because --push commits only the machines' files, and %w", err),
			"commit your other changes and run this command again, or omit --push")
	}
	if err := repo.CheckPush(rules, unpushed, files); err != nil {
		return failure.Refuse(fmt.Errorf("nothing was approved, because %w", err), "correct or revert that commit, and run this command again")
	}
	return nil
}

func inspectMachines(ctx context.Context, a *cli.App, fleet *schema.Fleet, cluster string, names []string) ([]approval.Candidate, error) {
	machines, err := approval.Select(fleet, cluster, names)
	if err != nil {
		return nil, err
	}
	if err := access.CheckProxy(ctx, fleet); err != nil {
		return nil, err
	}
	identities := sync.OnceValues(func() (*sealed.Identities, error) { return setup.LoadIdentities(a.DefaultOf("age-identity")) })
	candidates := make([]approval.Candidate, len(machines))
	for n, m := range machines {
		seen := approval.Locate(m, func(address string) talos.Observation {
			return ObserveCandidate(nodeproxy.Select(ctx, m.Spec.ClusterRef.Name), a, address)
		})
		if candidates[n], err = approval.Inspect(fleet, m, seen, identities); err != nil {
			return nil, err
		}
	}
	return candidates, nil
}

func ObserveCandidate(ctx context.Context, a *cli.App, address string) talos.Observation {
	return discovery.RetryOnce(func() discovery.Probe { return discovery.ObserveMaintenance(ctx, a.Clock, address) }).Observation
}

func printCandidate(a *cli.App, c approval.Candidate) {
	row := func(label, value string) { fmt.Fprintf(a.Out, "  %-12s %s\n", label+":", a.Clean(value)) }
	spec := c.Machine.Spec
	fmt.Fprintf(a.Out, "%s (%s of %s) at %s\n", c.Machine.Metadata.Name, spec.Role, spec.ClusterRef.Name, a.Clean(spec.Endpoint))
	row("UUID", spec.UUID)
	row("Fingerprint", c.Fingerprint)
	for _, disk := range c.DescribeDisks() {
		row("Disk", disk)
	}
	for _, warning := range c.Warnings() {
		row("Warning", warning)
	}
	fmt.Fprintln(a.Out)
}

func confirmApproval(ctx context.Context, a *cli.App, f *approveFlags, candidates []approval.Candidate) error {
	verified := map[int]bool{}
	for _, given := range f.fingerprints {
		name, want, _ := strings.Cut(given, "=")
		n := slices.IndexFunc(candidates, func(c approval.Candidate) bool { return c.Machine.Metadata.Name == name })
		if n < 0 {
			return failure.New(fmt.Errorf("--fingerprint %s names no selected machine", given), "use MACHINE=FINGERPRINT")
		}
		if got := candidates[n].Fingerprint; got != want {
			return failure.Refuse(fmt.Errorf("%s has fingerprint %s, not %s; nothing was approved", name, got, want), "check the machine's console and address")
		}
		verified[n] = true
	}
	if f.yes || len(verified) == len(candidates) {
		return nil
	}
	if !a.Interactive {
		return failure.New(errors.New("cannot confirm without a terminal; nothing was approved"), "pass --fingerprint for each machine, or --yes")
	}
	fmt.Fprintf(a.Err, "Compare each fingerprint with the machine's console. Approve %s? [y/N] ", plural.Of(len(candidates), "machine", "machines"))
	if !answeredYes(ctx, a) {
		return failure.Refuse(errors.New("nothing was approved"), "")
	}
	return nil
}

// applyEdits writes the edits, unless a file changed while the user was being asked.
func applyEdits(dir string, edits []approval.Edit) (files []string, err error) {
	for _, edit := range edits {
		if data, err := boundedfile.Read(filepath.Join(dir, edit.File)); err != nil || !bytes.Equal(data, edit.Before) {
			return nil, failure.New(fmt.Errorf("%s has changed; nothing was approved", edit.File), "run the command again")
		}
	}
	for _, edit := range edits {
		name := filepath.Join(dir, edit.File)
		info, err := os.Stat(name)
		if err == nil {
			err = wholefile.Save(name, edit.After, info.Mode().Perm(), true)
		}
		if err != nil {
			return nil, failure.New(err, "'git diff' shows which machines were approved")
		}
		files = append(files, edit.File)
	}
	return files, nil
}

// UserName returns the user's Git email address or login name. It is not authenticated.
func UserName(ctx context.Context, a *cli.App, dir string) string {
	var configured string
	if checkout, err := gitsource.OpenCheckout(dir); err == nil {
		configured = checkout.Author(ctx).Email
	}
	return cmp.Or(a.Getenv("GIT_AUTHOR_EMAIL"), configured, cli.WhoIsHere())
}

// answeredYes reads the answer to a [y/N] prompt.
func answeredYes(ctx context.Context, a *cli.App) bool {
	answer, _ := a.ReadLine(ctx)
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes")
}
