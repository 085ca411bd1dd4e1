package diagnosecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/diagnose"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

type SupportFlags struct {
	statuscmd.StatusFlags
	out                  string
	recipients, machines []string
	plain                bool
	Tail                 int
	// Caveats say why the archive may lack machines. They go into errors.txt.
	Caveats []string
}

// The bounds of what a support bundle reads.
const (
	SupportTail         = 5000
	supportEvents       = 1000
	supportStateTimeout = time.Minute
)

func SupportCommand(a *cli.App) *cobra.Command {
	f := &SupportFlags{}
	cmd := &cobra.Command{
		Use:   "support CLUSTER",
		Short: "Collect logs, status and redacted configs into an archive",
		Long: `Writes a ZIP archive with each machine's description, logs, status resources and redacted config.
With --state, it adds the cluster's status and recent audit events. Whatever cannot be read is listed
in errors.txt. It needs no agent or Kubernetes API.

The cluster's secrets are hidden. The archive still has names and addresses, so it is encrypted with
age, by default to the cluster's recipients.txt.`,
		Example: "  ichor support prod\n  ichor support prod --machine cp-1 --plain --out ~/support.zip",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return support(cmd.Context(), a, f, args[0]) },
	}
	f.State.Add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.out, "out", "", "file to create (default: CLUSTER-support-TIME.zip.age)")
	flags.StringArrayVar(&f.recipients, "recipient", nil, "age or SSH public key to encrypt to, instead of the cluster's (may be repeated)")
	flags.BoolVar(&f.plain, "plain", false, "do not encrypt the archive")
	flags.StringSliceVar(&f.machines, "machine", nil, "include only this machine (may be repeated)")
	flags.IntVar(&f.Tail, "tail", SupportTail, "number of recent lines of each log, or -1 for all")
	return cmd
}

func support(ctx context.Context, a *cli.App, f *SupportFlags, name string) error {
	ctx = nodeproxy.Select(ctx, name)
	f.Paths = a.Paths
	if f.plain && len(f.recipients) > 0 {
		return failure.New(errors.New("--plain cannot be used with --recipient"), "omit one of them")
	}
	if f.out == "" {
		if f.out = SupportName(a, name); !f.plain {
			f.out += ".age"
		}
	}
	if err := cmp.Or(checkTail(f.Tail), mustNotExist(f.out)); err != nil {
		return err
	}
	fleet := f.loadFleet(ctx, name)
	if err := access.CheckProxy(ctx, fleet); err != nil {
		return err
	}
	cluster, err := diagnose.Open(fleet, name, f.State.Identities)
	if err != nil && fleet.Cluster(name) == nil && len(f.Caveats) > 0 {
		return failure.New(err, strings.Join(f.Caveats, "; "))
	}
	if err != nil {
		return err
	}
	defer cluster.Close()
	machines, err := f.selectMachines(fleet, name)
	if err != nil {
		return err
	}
	recipients, err := f.encryptTo(cluster)
	if err != nil {
		return err
	}
	var reached int
	var problems []string
	err = saveEncrypted(f.out, recipients, func(w io.Writer) (err error) {
		fmt.Fprintf(a.Err, "Reading %s.\n", plural.Count(len(machines), "machine"))
		reached, problems, err = WriteSupport(ctx, a, w, f, cluster, name, machines)
		return err
	})
	if err != nil {
		return failure.New(fmt.Errorf("writing %s: %w", f.out, err), "")
	}
	reportBundle(a, f, problems, reached, len(machines))
	return nil
}

// loadFleet reads the checkout, or the applied commit if the checkout lacks one of its machines.
func (f *SupportFlags) loadFleet(ctx context.Context, cluster string) *schema.Fleet {
	fleet, problems := cli.LoadTree(f.Fleet, f.Paths...)
	if len(problems) > 0 {
		f.Caveats = append(f.Caveats, access.DescribeProblems(problems))
	}
	applied, commit, err := revealApplied(ctx, &f.State, f.Fleet, f.Paths, fleet, cluster, "")
	if err != nil && len(problems) > 0 { // The archive reports an unreadable state anyway.
		f.Caveats = append(f.Caveats, err.Error())
	}
	if applied == nil {
		return fleet
	}
	f.Caveats = append(f.Caveats, fmt.Sprintf("using the applied commit %.12s, because the checkout lacks a machine of %s", commit, cluster))
	return applied
}

func SupportName(a *cli.App, cluster string) string {
	return cluster + "-support-" + a.Clock.Now().UTC().Format("20060102-150405") + ".zip"
}

// WriteSupport writes the archive, and returns how many machines responded and what is missing.
func WriteSupport(ctx context.Context, a *cli.App, w io.Writer, f *SupportFlags, cluster *diagnose.Cluster, name string, machines []*schema.TalosMachine) (int, []string, error) {
	bundle := cluster.NewSupport(w, a.Clock.Now())
	bundle.AddJSON("version.json", cli.ReadVersion())
	for _, caveat := range f.Caveats {
		bundle.Note("the list of machines", errors.New(caveat))
	}
	addStateToBundle(ctx, a, f, cluster, bundle, name)
	reached := bundle.AddMachines(ctx, machines, f.Tail)
	problems, err := bundle.Close()
	return reached, problems, cmp.Or(ctx.Err(), err)
}

func reportBundle(a *cli.App, f *SupportFlags, problems []string, reached, machines int) {
	const most = 10
	for _, problem := range problems[:min(most, len(problems))] {
		fmt.Fprintf(a.Err, "warning: %s\n", problem)
	}
	if len(problems) > most {
		fmt.Fprintf(a.Err, "warning: errors.txt in the archive has %d more\n", len(problems)-most)
	}
	fmt.Fprintf(a.Out, "Wrote %s; %d of %s responded.\n", a.Clean(f.out), reached, plural.Count(machines, "machine"))
	if !f.plain && len(f.recipients) == 0 {
		_ = secretfile.Exclude("support.zip") // The user may choose another name.
		cli.PrintCommand(a.Out, "To open it, run: %s", a.Clean("age -d -i "+remedy.Quote(f.State.Identities[0])+" -o support.zip "+remedy.Quote(f.out)))
	}
}

func (f *SupportFlags) selectMachines(fleet *schema.Fleet, cluster string) (machines []*schema.TalosMachine, err error) {
	if len(f.machines) == 0 {
		return fleet.MachinesOf(cluster), nil
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(f.machines))) {
		m, err := access.FindMachine(fleet, cluster, name)
		if err != nil {
			return nil, err
		}
		machines = append(machines, m)
	}
	return machines, nil
}

func (f *SupportFlags) encryptTo(cluster *diagnose.Cluster) (recipients []sealed.Recipient, err error) {
	switch {
	case f.plain:
	case len(f.recipients) > 0:
		recipients, err = sealed.ParseRecipients("--recipient", []byte(strings.Join(f.recipients, "\n")))
	default:
		recipients, err = cluster.Recipients(os.DirFS(f.Fleet)) // The applied commit may name a key that has been revoked.
	}
	if err != nil {
		return nil, failure.New(err, "set --recipient to a public key, or pass --plain")
	}
	return recipients, nil
}

// saveEncrypted creates a file, which is encrypted if there are recipients.
func saveEncrypted(name string, recipients []sealed.Recipient, write func(io.Writer) error) error {
	return secretfile.Write(name, false, func(w io.Writer) error { return WriteEncrypted(w, recipients, write) })
}

func WriteEncrypted(w io.Writer, recipients []sealed.Recipient, write func(io.Writer) error) error {
	if len(recipients) == 0 {
		return write(w)
	}
	to := xslices.Map(recipients, func(r sealed.Recipient) age.Recipient { return r.Recipient })
	encrypted, err := age.Encrypt(w, to...)
	if err != nil {
		return err
	}
	return errors.Join(write(encrypted), encrypted.Close())
}

func readRecentAudit(ctx context.Context, store objectstore.Store, sealer *statefile.Sealer, name string) (*statefile.AuditReport, error) {
	return statefile.VerifyRecentAudit(ctx, store, sealer, name, supportEvents)
}

// addStateToBundle is best effort: the state may be what is broken.
func addStateToBundle(ctx context.Context, a *cli.App, f *SupportFlags, cluster *diagnose.Cluster, bundle *diagnose.Support, name string) {
	if f.State.URL == "" {
		bundle.Note("status.json and audit.json", errors.New("--state is not set"))
		return
	}
	ctx, cancel := context.WithTimeout(ctx, supportStateTimeout)
	defer cancel()
	store, err := f.State.Open(ctx, cluster.Scrubber)
	if bundle.Note("status.json and audit.json", err); err != nil {
		return
	}
	defer store.Close()
	status, err := status.StatusReader{Store: store, Sealer: f.Sealer, Now: a.Clock.Now}.Read(ctx, []string{name})
	if bundle.Note("status.json", err); err == nil {
		bundle.AddJSON("status.json", status)
	}
	audit, err := (&statuscmd.AuditFlags{StatusFlags: f.StatusFlags}).Verify(ctx, store, name, f.Sealer, readRecentAudit)
	if bundle.Note("audit.json", err); err == nil {
		audit.Log = audit.Log[max(0, len(audit.Log)-supportEvents):]
		bundle.AddJSON("audit.json", audit)
	}
}
