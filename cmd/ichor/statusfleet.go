package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
)

// printFleet prints a row for each cluster, and then why any of them is not ok.
func (a *app) printFleet(clusters []status.ClusterStatus) {
	table := a.table("BACKUP", "KUBERNETES")
	fmt.Fprintln(table, "CLUSTER\tHEALTH\tSYNC\tTALOS\tKUBERNETES\tBACKUP\tNOTE")
	for _, c := range clusters {
		talos, kubernetes := c.Versions()
		cells := []string{c.Name, c.Health.Status, string(c.Sync.Result), talos, kubernetes, a.describeLastBackup(c), a.noteOf(c)}
		fmt.Fprintln(table, strings.Join(xslices.Map(cells, func(cell string) string { return a.clean(cmp.Or(cell, "-")) }), "\t"))
	}
	table.Flush()
	for _, c := range clusters {
		if a.verbose {
			fmt.Fprintln(a.out)
			a.printCluster(c)
		} else {
			a.printAttention(c)
		}
	}
	fmt.Fprintf(a.out, "\n%s\n", countVerdicts(clusters))
}

// printAttention prints a cluster's problems and its remaining work, or nothing if it has neither.
func (a *app) printAttention(c status.ClusterStatus) {
	if c.Verdict.Status == status.VerdictOK && !c.NeedsAttention() && c.Checkout == nil {
		return
	}
	fmt.Fprintln(a.out)
	switch v := c.Verdict; {
	case v.Status != status.VerdictPending:
		a.printHeading(c)
	case !v.NotBefore.IsZero():
		fmt.Fprintf(a.out, "cluster %s: %s (%s) until at least %s\n", a.clean(c.Name), v.Status, a.clean(v.Reason), v.NotBefore.UTC().Format(time.RFC3339))
	default:
		a.printHeading(c)
		fmt.Fprintf(a.out, "  %s\n", a.clean(v.Message))
		if v.NeedsPerson && c.WaitsOn != nil && len(c.Problems) == 0 {
			a.printer(a.out, "    ").Remedies(c.WaitsOn.Remedies)
		}
	}
	if c.Checkout != nil {
		fmt.Fprintf(a.out, "  checkout: %s\n", a.clean(c.Checkout.String()))
	}
	a.printProblems(c)
}

func (a *app) describeLastBackup(c status.ClusterStatus) string {
	last := c.LastBackup()
	if last.IsZero() {
		return "none"
	}
	return duration.Age(a.clock.Since(last)) + " ago"
}

// noteOf names what a person has declared to hold the cluster back.
func (a *app) noteOf(c status.ClusterStatus) string {
	var notes []string
	if c.Reason == "NoCluster" {
		notes = append(notes, "retired")
	}
	if c.Reason == "Paused" {
		notes = append(notes, "paused")
	} else if paused := xslices.Filter(c.Machines, isPaused); len(paused) > 0 {
		notes = append(notes, plural.Count(len(paused), "machine")+" paused")
	}
	if a.isFrozen(c) {
		notes = append(notes, "frozen")
	}
	return strings.Join(notes, ", ")
}

func isPaused(m status.MachineStatus) bool { return m.Reason == "Paused" }

// isFrozen checks the time, because a stored status may outlast its freeze.
func (a *app) isFrozen(c status.ClusterStatus) bool {
	return c.Freeze != nil && c.Freeze.Until.After(a.clock.Now())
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
