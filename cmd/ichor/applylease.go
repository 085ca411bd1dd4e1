package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sleep"
	"ichor.maesh.dev/statefile"
)

// awaitOtherRuns waits until no single run holds the lease of one of the clusters. It returns the
// agent that holds one, or "".
func (a *app) awaitOtherRuns(ctx context.Context, f *applyFlags, clusters []string) (string, error) {
	scrubber := scrub.New()
	store, err := f.agent.state.open(ctx, scrubber, false)
	if err != nil {
		return "", err
	}
	defer store.Close()
	if f.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.timeout+statefile.LeaseTTL)
		defer cancel()
	}
	replaces := ""
	for _, cluster := range clusters {
		beat, running, err := a.watchLease(ctx, store, cluster)
		switch {
		case ctx.Err() != nil:
			return "", &exitError{code: exitWaiting, err: errors.New("stopped while another run held the lease"), hint: "run 'ichor apply' again"}
		case err != nil:
			return "", cannot(scrubber.Error(err), "")
		case running:
			return beat.Lease.Holder, nil
		case beat.Runner == statefile.RunnerAgent:
			replaces = beat.RenewedAt.UTC().Format(time.RFC3339)
		}
	}
	if replaces != "" && f.operations == nil {
		fmt.Fprintf(a.err, "The agent has been down since %s. This run takes its place.\n", replaces)
	}
	return "", nil
}

// watchLease reports whether an agent renews a cluster's lease. The lease of a process that was
// killed still looks held, so only a renewal counts.
func (a *app) watchLease(ctx context.Context, store statefile.Store, cluster string) (beat statefile.Heartbeat, running bool, err error) {
	var last time.Time
	for changed := a.clock.Now(); a.clock.Since(changed) < statefile.LeaseTTL; {
		if beat, err = readHeartbeat(ctx, store, cluster); err != nil || !beat.Lease.Held {
			return beat, false, err
		}
		single := beat.Runner == statefile.RunnerApply || beat.Runner == statefile.RunnerOnce
		switch {
		case last.IsZero() && single:
			fmt.Fprintln(a.err, "Waiting for another run to release the lease.")
		case last.IsZero():
			fmt.Fprintf(a.err, "Checking whether agent %s is running.\n", a.clean(beat.Lease.Holder))
		case beat.RenewedAt.Equal(last):
		case !single:
			return beat, true, nil
		default:
			changed = a.clock.Now()
		}
		last = beat.RenewedAt
		if err := sleep.For(ctx, a.clock, time.Second); err != nil {
			return beat, false, err
		}
	}
	return beat, false, nil
}
