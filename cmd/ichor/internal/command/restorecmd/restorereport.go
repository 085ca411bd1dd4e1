package restorecmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/disaster"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/recovery"
)

// recoveryReport prints the plan and the result of a recovery.
type recoveryReport struct {
	*disaster.Recovery
	source *snapshots.Source
	out    io.Writer
	// verbose adds the counts of keys and the revisions.
	verbose bool
}

// plan prints what a recovery loses, and then what it does.
func (r *recoveryReport) plan(w io.Writer, p *disaster.Proposal) {
	plan, ready := p.Plan, p.Snapshot
	r.losses(w, p, r.lostChanges(p))
	kept := p.Replaced.Entry
	hasNewer := kept != nil && kept.Revision > ready.Before.Revision
	if hasNewer && !p.Replaced.Blamed() && !r.FromSurvivor {
		fmt.Fprintf(w, "%s has newer data (revision %d) than this snapshot. To lose none of it, run instead:\n", r.Clean(kept.Member), kept.Revision)
		cli.PrintCommand(w, "  %s", r.Clean(r.SurvivorCommand))
	}
	counts := ""
	if r.verbose {
		counts = fmt.Sprintf(" (%d keys, revision %d)", ready.Before.Keys, ready.Before.Revision)
	}
	fmt.Fprintf(w, "Recover %s from %s%s:\n", r.Clean(r.Name), r.Clean(ready.Name), counts)
	if r.FromSurvivor {
		fmt.Fprintf(w, "  this is the database of %s, with every write that it has applied\n", r.Clean(ready.Listed.Member))
	}
	r.keeps(w, p)
	switch {
	case ready.After.Revision == ready.Before.Revision:
		fmt.Fprintln(w, "  the etcd revision will not be raised, so running clients may keep stale data; restart them all")
	case r.verbose:
		fmt.Fprintf(w, "  the etcd revision will be raised to %d, so running clients reload their data\n", ready.After.Revision)
	}
	if warning := ready.Before.CorruptionWarning(); warning != "" {
		plan.Warnings = append(plan.Warnings, warning)
	}
	for n, s := range p.Listed {
		switch {
		case s.PreRestore && s.Name == ready.Name:
			plan.Warnings = append(plan.Warnings, s.PreRestoreWarning())
		case s.PreRestore && n == 0:
			fmt.Fprintf(w, "  skipped the newer pre-restore snapshot %s; use --snapshot to select it\n", s.Name)
		}
	}
	if r.source.HasDestination() && !r.ReadOnly() {
		plan.Lines = append(plan.Lines, "store a snapshot of the recovered etcd")
	}
	for _, line := range plan.Lines {
		fmt.Fprintf(w, "  %s\n", r.Clean(line))
	}
	r.repairs(w, p.Loss)
	for _, line := range plan.Warnings {
		fmt.Fprintf(w, "  WARNING: %s\n", r.Clean(line))
	}
	fmt.Fprintln(w)
}

// keeps prints where the etcd data that is wiped is stored.
func (r *recoveryReport) keeps(w io.Writer, p *disaster.Proposal) {
	if kept := p.Replaced.Entry; kept != nil {
		fmt.Fprintf(w, "  before any wipe, the etcd data of %s is stored, encrypted, as %s\n", r.Clean(kept.Member), kept.Name)
	}
}

// lostChanges describes what a new recovery loses besides the data on disks.
func (r *recoveryReport) lostChanges(p *disaster.Proposal) []string {
	var lost []string
	if !r.FromSurvivor {
		line := "all Kubernetes changes since the snapshot"
		if at, ok := backup.ParseName(p.Snapshot.Name); ok {
			line += ", which was taken " + duration.Age(r.Clock.Since(at)) + " ago"
		}
		lost = append(lost, line)
	}
	if len(p.Plan.Erases) > 0 {
		lost = append(lost, "pods' local data on "+strings.Join(p.Plan.Erases, ", "))
	}
	return lost
}

// losses prints the sections that lead a plan. first are the first lines of the data loss.
func (r *recoveryReport) losses(w io.Writer, p *disaster.Proposal, first []string) {
	lost := slices.Concat(first, p.Loss.Erased, p.Loss.Unknown, p.Loss.Forgotten)
	if why := p.Replaced.Lost; why != "" {
		lost = append(lost, "this etcd data is wiped without a copy: "+why)
	}
	for _, line := range p.Loss.Final {
		fmt.Fprintf(w, "DESTROYS PERMANENTLY %s\n", r.Clean(line))
	}
	if len(lost) > 0 {
		fmt.Fprintln(w, "Data loss:")
	}
	for _, line := range lost {
		fmt.Fprintf(w, "  - %s\n", r.Clean(line))
	}
}

// repairs prints what the storage systems need afterwards.
func (r *recoveryReport) repairs(w io.Writer, loss storage.Loss) {
	for _, line := range slices.Concat(loss.Repairs, loss.Warnings) {
		fmt.Fprintf(w, "  %s\n", r.Clean(line))
	}
}

// resumption prints the plan of a recovery that has started before.
func (r *recoveryReport) resumption(w io.Writer, p *disaster.Proposal) {
	m := p.Marker
	r.losses(w, p, nil)
	fmt.Fprintf(w, "Resume the recovery of %s from %s on %s at phase %s\n", r.Name, r.Clean(m.Snapshot.Name), r.Clean(m.Target), m.Phase)
	if len(m.Wipe) > 0 {
		fmt.Fprintf(w, "  will be WIPED if they still have the old etcd data: %s\n", r.Clean(strings.Join(m.Wipe, ", ")))
	}
	r.keeps(w, p)
	r.repairs(w, p.Loss)
}

func (r *recoveryReport) dryRun(p *disaster.Proposal) error {
	switch p.Action {
	case disaster.Start:
		r.plan(r.out, p)
	case disaster.Resume:
		r.resumption(r.out, p)
	case disaster.ReleaseLock:
		fmt.Fprintf(r.out, "The recovery of %s has already finished; only its lock would be released\n", r.Name)
	}
	_, err := fmt.Fprintln(r.out, "Dry run: nothing was changed")
	return err
}

func (r *recoveryReport) result(p *disaster.Proposal, ended *recovery.Marker) error {
	if p.Action == disaster.ReleaseLock {
		what := "was already recovered"
		if ended.Recovered == nil {
			what = "was already returned to its old etcd by a cancellation"
		}
		fmt.Fprintf(r.out, "%s %s at %s; released its lock\n", r.Name, what, ended.Ended.Format(time.RFC3339))
		return nil
	}
	if ended.Recovered == nil {
		fmt.Fprintf(r.out, "%s was not restored: finished cancelling the restore from %s\n", r.Name, r.Clean(ended.Snapshot.Name))
	} else {
		fmt.Fprintf(r.out, "Recovered %s from %s: %s; %s joined\n", r.Name, r.Clean(ended.Snapshot.Name), ended.Recovered.Verified,
			plural.Of(len(ended.Machines), "control plane", "control planes"))
	}
	if ended.Survivors != nil {
		fmt.Fprintf(r.out, "The Kubernetes API is ready; restarted %s and %s\n",
			plural.Count(len(ended.Survivors.Kubelets), "kubelet"), plural.Count(len(ended.Survivors.Pods), "network pod"))
	}
	for _, note := range slices.Concat(ended.Notes, p.Loss.Repairs) {
		fmt.Fprintf(r.out, "%s\n", r.Clean(note))
	}
	for _, name := range r.Without {
		if r.Declares(name) {
			fmt.Fprintf(r.out, "%[1]s was skipped; keep it off until its disk is wiped; once the agent is running, remove it with 'ichor node remove "+
				"%[1]s --gone'\n", name)
		}
	}
	if ended.Unhealthy != "" {
		return failure.Refuse(fmt.Errorf("etcd is recovered, but %s", ended.Unhealthy), "do not recover again: fix the machine or its config in Git, start the agent, and check 'ichor status'")
	}
	fmt.Fprintln(r.out, "Start the agent now; an agent that is already running resumes automatically")
	fmt.Fprintln(r.out, "Without an agent, run 'ichor apply', or 'ichor cluster adopt CLUSTER --follow' if the state was lost")
	return nil
}

// Clean also removes secrets, unlike that of the terminal, because this command prints what nodes report.
func (r *recoveryReport) Clean(text string) string { return r.source.Scrubber.Text(text) }
