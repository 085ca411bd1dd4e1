package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/disaster"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/snapshots"
	"ichor.maesh.dev/recovery"
)

// recoveryReport prints the plan and the result of a recovery.
type recoveryReport struct {
	*disaster.Recovery
	source *snapshots.Source
	out    io.Writer
}

func (r *recoveryReport) plan(w io.Writer, p *disaster.Proposal) {
	plan, ready := p.Plan, p.Snapshot
	fmt.Fprintf(w, "\nrecover %s from %s: %d keys, revision %d", r.clean(r.Name), r.clean(ready.Name), ready.Before.Keys, ready.Before.Revision)
	if at, ok := backup.ParseName(ready.Name); ok {
		fmt.Fprintf(w, ", taken %s ago", r.Clock.Since(at).Round(time.Minute))
	}
	fmt.Fprintln(w, "\n  everything that changed in Kubernetes since then is lost")
	if ready.After.Revision != ready.Before.Revision {
		fmt.Fprintf(w, "  its revision is raised to %d: clients that lived through the loss read everything anew\n", ready.After.Revision)
	} else {
		fmt.Fprintln(w, "  its revision is not raised: clients that lived through the loss may be wrong without noticing; restart them all")
	}
	for n, s := range p.Listed {
		switch {
		case s.PreRestore && s.Name == ready.Name:
			plan.Warnings = append(plan.Warnings, s.PreRestoreWarning())
		case s.PreRestore && n == 0:
			fmt.Fprintf(w, "  the newer %s is a pre-restore snapshot, which is restored only by name\n", s.Name)
		}
	}
	if r.source.File == "" && !r.ReadOnly() {
		plan.Lines = append(plan.Lines, "a snapshot of the recovered etcd is stored")
	}
	for _, line := range plan.Lines {
		fmt.Fprintf(w, "  %s\n", r.clean(line))
	}
	for _, line := range plan.Warnings {
		fmt.Fprintf(w, "  WARNING: %s\n", r.clean(line))
	}
	fmt.Fprintln(w)
}

func (r *recoveryReport) dryRun(p *disaster.Proposal) error {
	switch m := p.Marker; p.Action {
	case disaster.Start:
		r.plan(r.out, p)
	case disaster.Resume:
		fmt.Fprintf(r.out, "resume the recovery of %s from %s on %s, in the phase %s\n", r.Name, r.clean(m.Snapshot.Name), r.clean(m.Target), m.Phase)
		if len(m.Wipe) > 0 {
			fmt.Fprintf(r.out, "  WIPED if they still hold the old etcd's data: %s\n", r.clean(strings.Join(m.Wipe, ", ")))
		}
	case disaster.ReleaseLock:
		fmt.Fprintf(r.out, "the recovery of %s has already ended; only its lock would be released\n", r.Name)
	}
	_, err := fmt.Fprintln(r.out, "dry run: nothing was changed")
	return err
}

func (r *recoveryReport) result(action disaster.Action, ended *recovery.Marker) error {
	if action == disaster.ReleaseLock {
		what := "was recovered"
		if ended.Recovered == nil {
			what = "was given back to its old etcd, by a cancel,"
		}
		fmt.Fprintf(r.out, "%s %s at %s already; its lock is given back now\n", r.Name, what, ended.Ended.Format(time.RFC3339))
		return nil
	}
	if ended.Recovered == nil {
		fmt.Fprintf(r.out, "%s is not restored: a cancel of the restore from %s had been begun, and is at its end\n", r.Name, r.clean(ended.Snapshot.Name))
	} else {
		fmt.Fprintf(r.out, "%s is recovered from %s: %s; %s joined\n", r.Name, r.clean(ended.Snapshot.Name), ended.Recovered.Verified,
			plural.Of(len(ended.Machines), "control plane has", "control planes have"))
	}
	if ended.Survivors != nil {
		fmt.Fprintf(r.out, "its Kubernetes API answers; %s and %s needed a restart\n",
			counted(len(ended.Survivors.Kubelets), "kubelet"), counted(len(ended.Survivors.Pods), "network pod"))
	}
	for _, note := range ended.Notes {
		fmt.Fprintf(r.out, "%s\n", r.clean(note))
	}
	for _, name := range r.Without {
		if r.Declares(name) {
			fmt.Fprintf(r.out, "%[1]s was left out; once the agent runs, remove it with 'ichor run-op node remove %[1]s --gone'\n", name)
		}
	}
	if ended.Unhealthy != "" {
		return answerNo(fmt.Errorf("etcd is recovered, but %s", ended.Unhealthy), "do not recover again: fix the machine or its config in Git, start the agent, and check 'ichor status'")
	}
	fmt.Fprintln(r.out, "now start the agent; one that ran meanwhile goes on by itself")
	return nil
}
