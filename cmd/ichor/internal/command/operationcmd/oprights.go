package operationcmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/status"
)

// opRightsFlags are the command line of 'ichor operation rights'.
type opRightsFlags struct {
	signers       cli.SignerFlags
	fleet, output string
	clusters      []string
}

// opRight is a right in -o json.
type opRight struct {
	Cluster     string     `json:"cluster"`
	Principals  string     `json:"principals"`
	Fingerprint string     `json:"fingerprint"`
	Line        int        `json:"line"`
	Authority   bool       `json:"authority"`
	Operations  bool       `json:"operations"`
	Overrides   bool       `json:"overrides"`
	From        *time.Time `json:"from,omitempty"`
	Until       *time.Time `json:"until,omitempty"`
	// Now says whether the right holds now.
	Now bool `json:"now"`
}

func opRightsCommand(a *cli.App) *cobra.Command {
	f := &opRightsFlags{}
	cmd := &cobra.Command{
		Use:   "rights",
		Short: "Show who may sign operations for each cluster",
		Long: `Lists the keys that may sign ordinary operations, and those that may sign overrides such as removals
and restores. Lines that grant nothing are reported on standard error. Exits 1 if no key may sign.`,
		Example: `  ichor operation rights --allowed-signers ~/allowed_signers --cluster prod --cluster staging`,
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return opRights(a, f) },
	}
	flags := cmd.Flags()
	f.signers.Add(flags)
	flags.StringSliceVar(&f.clusters, "cluster", nil, "name of a cluster (may be repeated; default: all in the checkout)")
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	cli.AddOutput(flags, &f.output, "text", "json")
	return cmd
}

func opRights(a *cli.App, f *opRightsFlags) error {
	signers, err := f.signers.MustLoad()
	if err != nil {
		return err
	}
	clusters := f.clusters
	if len(clusters) == 0 && f.fleet == "" {
		return failure.New(locate.ErrNotFound, "set --cluster, or set --fleet to a checkout")
	}
	if len(clusters) == 0 {
		fleet, _ := cli.LoadTree(f.fleet, a.Paths...)
		clusters = append(clusters, fleet.ClusterNames()...)
		slices.Sort(clusters)
	}
	if len(clusters) == 0 {
		return failure.New(fmt.Errorf("%s contains no valid TalosCluster", f.fleet), "set --cluster, or set --fleet to a checkout")
	}
	now := a.Clock.Now()
	rights := []opRight{}
	for _, right := range signers.Rights(clusters...) {
		rights = append(rights, opRight{right.Cluster, right.Principals, right.Fingerprint, right.Line, right.Authority, right.Operations, right.Overrides,
			moment(right.From), moment(right.Until), holds(right, now)})
		if f.output == "text" {
			fmt.Fprintln(a.Out, a.Clean(right.String()+timely(right, now)))
		}
	}
	if f.output == "json" {
		if err := status.WriteJSON(a.Out, rights); err != nil {
			return err
		}
	}
	for _, line := range signers.Powerless(clusters...) {
		fmt.Fprintln(a.Err, a.Clean(line))
	}
	return sayPowerless(a, clusters, rights)
}

// sayPowerless names the clusters on which nobody may sign anything now. That is the answer no.
func sayPowerless(a *cli.App, clusters []string, rights []opRight) error {
	failed := false
	for _, cluster := range clusters {
		if !slices.ContainsFunc(rights, func(r opRight) bool { return r.Cluster == cluster && r.Now }) {
			fmt.Fprintf(a.Err, "no key can currently sign operations for %s\n", a.Clean(cluster))
			failed = true
		}
	}
	if failed {
		return cli.ErrNo
	}
	return nil
}

func moment(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// holds compares whole seconds, both ends included, as signatures are judged.
func holds(right operation.Right, now time.Time) bool { return timely(right, now) == "" }

func timely(right operation.Right, now time.Time) string {
	second := now.Truncate(time.Second)
	switch {
	case !right.From.IsZero() && second.Before(right.From):
		return " (not yet valid)"
	case !right.Until.IsZero() && second.After(right.Until):
		return " (expired)"
	}
	return ""
}
