package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/recovery"
)

// show prints what would be done.
func (r *recoverer) show(w io.Writer, plan recovery.Plan, ready *readySnapshot) {
	fmt.Fprintf(w, "\nrecover %s from %s: %d keys, revision %d", r.clean(r.name), r.clean(ready.name), ready.Before.Keys, ready.Before.Revision)
	if at, ok := backup.ParseName(ready.name); ok {
		fmt.Fprintf(w, ", taken %s ago", r.clock.Since(at).Round(time.Minute))
	}
	fmt.Fprintln(w, "\n  everything that changed in Kubernetes since then is lost")
	if ready.After.Revision != ready.Before.Revision {
		fmt.Fprintf(w, "  its revision is raised to %d: clients that lived through the loss read everything anew\n", ready.After.Revision)
	} else {
		fmt.Fprintln(w, "  its revision is not raised: clients that lived through the loss may be wrong without noticing; restart them all")
	}
	for n, s := range r.marker.snapshots {
		switch {
		case s.PreRestore && s.Name == ready.name:
			plan.Warnings = append(plan.Warnings, s.PreRestoreWarning())
		case s.PreRestore && n == 0:
			fmt.Fprintf(w, "  the newer %s is a pre-restore snapshot, which is restored only by name\n", s.Name)
		}
	}
	if r.marker.destination != nil {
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

// showResume prints the plan of a recovery that is already in progress.
func (r *recoverer) showResume(m *recovery.Marker) {
	fmt.Fprintf(r.out, "resume the recovery of %s from %s on %s, in the phase %s\n", r.name, r.clean(m.Snapshot.Name), r.clean(m.Target), m.Phase)
	if len(m.Wipe) > 0 {
		fmt.Fprintf(r.out, "  WIPED if they still hold the old etcd's data: %s\n", r.clean(strings.Join(m.Wipe, ", ")))
	}
}

func (r *recoverer) endDryRun() error {
	_, err := fmt.Fprintln(r.out, "dry run: nothing was changed")
	return err
}
