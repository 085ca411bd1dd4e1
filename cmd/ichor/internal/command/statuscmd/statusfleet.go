package statuscmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
)

// printFleet prints a row for each cluster, and then why any of them is not ok.
func printFleet(a *cli.App, clusters []status.ClusterStatus) {
	table := a.Table("BACKUP", "KUBERNETES")
	fmt.Fprintln(table, "CLUSTER\tHEALTH\tSYNC\tTALOS\tKUBERNETES\tBACKUP\tNOTE")
	for _, c := range clusters {
		talos, kubernetes := c.Versions()
		cells := []string{c.Name, c.Health.Status, string(c.Sync.Result), talos, kubernetes, describeLastBackup(a, c), noteOf(a, c)}
		fmt.Fprintln(table, strings.Join(xslices.Map(cells, func(cell string) string { return a.Clean(cmp.Or(cell, "-")) }), "\t"))
	}
	table.Flush()
	for _, c := range clusters {
		if a.Verbose {
			fmt.Fprintln(a.Out)
			PrintCluster(a, c)
		} else {
			printAttention(a, c)
		}
	}
	fmt.Fprintf(a.Out, "\n%s\n", countVerdicts(clusters))
}

// printAttention prints a cluster's problems and its remaining work, or nothing if it has neither.
func printAttention(a *cli.App, c status.ClusterStatus) {
	if c.Verdict.Status == status.VerdictOK && !c.NeedsAttention() && c.Checkout == nil {
		return
	}
	fmt.Fprintln(a.Out)
	switch v := c.Verdict; {
	case v.Status != status.VerdictPending:
		printHeading(a, c)
	case !v.NotBefore.IsZero():
		fmt.Fprintf(a.Out, "cluster %s: %s (%s) until at least %s\n", a.Clean(c.Name), v.Status, a.Clean(v.Reason), v.NotBefore.UTC().Format(time.RFC3339))
	default:
		printHeading(a, c)
		fmt.Fprintf(a.Out, "  %s\n", a.Clean(v.Message))
		if v.NeedsPerson && c.WaitsOn != nil && len(c.Problems) == 0 {
			a.Printer(a.Out, "    ").Remedies(c.WaitsOn.Remedies)
		}
	}
	if c.Checkout != nil {
		fmt.Fprintf(a.Out, "  checkout: %s\n", a.Clean(c.Checkout.String()))
	}
	a.PrintProblems(c)
}

func describeLastBackup(a *cli.App, c status.ClusterStatus) string {
	last := c.LastBackup()
	if last.IsZero() {
		return "none"
	}
	return duration.Age(a.Clock.Since(last)) + " ago"
}

// noteOf names what a person has declared to hold the cluster back.
func noteOf(a *cli.App, c status.ClusterStatus) string {
	var notes []string
	if c.Reason == "NoCluster" {
		notes = append(notes, "retired")
	}
	if c.Reason == "Paused" {
		notes = append(notes, "paused")
	} else if paused := xslices.Filter(c.Machines, isPaused); len(paused) > 0 {
		notes = append(notes, plural.Count(len(paused), "machine")+" paused")
	}
	if isFrozen(a, c) {
		notes = append(notes, "frozen")
	}
	return strings.Join(notes, ", ")
}

func isPaused(m status.MachineStatus) bool { return m.Reason == "Paused" }

// isFrozen checks the time, because a stored status may outlast its freeze.
func isFrozen(a *cli.App, c status.ClusterStatus) bool {
	return c.Freeze != nil && c.Freeze.Until.After(a.Clock.Now())
}

func countVerdicts(clusters []status.ClusterStatus) string {
	var counts []string
	for _, verdict := range []status.VerdictStatus{status.VerdictOK, status.VerdictPending, status.VerdictFault} {
		if n := len(xslices.Filter(clusters, func(c status.ClusterStatus) bool { return c.Verdict.Status == verdict })); n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, verdict))
		}
	}
	return fmt.Sprintf("%s: %s. For details, name a cluster.", plural.Count(len(clusters), "cluster"), strings.Join(counts, ", "))
}
