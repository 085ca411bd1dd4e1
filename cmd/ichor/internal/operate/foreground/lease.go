package foreground

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// awaitOtherRuns waits until no single run holds the lease of one of the clusters. It returns the
// agent that holds one, or "".
func (r *Runner) awaitOtherRuns(ctx context.Context, clusters []string) (string, error) {
	scrubber := scrub.New()
	store, err := r.Host.OpenState(ctx, scrubber)
	if err != nil {
		return "", err
	}
	defer store.Close()
	replaces := ""
	for _, cluster := range clusters {
		beat, running, err := r.watchLease(ctx, store, cluster)
		switch {
		case ctx.Err() != nil:
			return "", &WaitError{Err: errors.New("stopped while another run held the lease"), Hint: "run 'ichor apply' again"}
		case err != nil:
			return "", failure.New(scrubber.Error(err), "")
		case running:
			return beat.Lease.Holder, nil
		case beat.Runner == statefile.RunnerAgent:
			replaces = beat.RenewedAt.UTC().Format(time.RFC3339)
		}
	}
	if replaces != "" && r.operations == nil {
		fmt.Fprintf(r.Err, "The agent has been down since %s. This run takes its place.\n", replaces)
	}
	return "", nil
}

// watchLease reports whether an agent renews a cluster's lease. The lease of a process that was
// killed still looks held, so only a renewal counts.
func (r *Runner) watchLease(ctx context.Context, store objectstore.Store, cluster string) (beat statefile.Heartbeat, running bool, err error) {
	var last time.Time
	for changed := r.Clock.Now(); r.Clock.Since(changed) < statefile.LeaseTTL; {
		if beat, err = access.ReadHeartbeat(ctx, store, cluster); err != nil || !beat.Lease.Held {
			return beat, false, err
		}
		single := beat.Runner == statefile.RunnerApply || beat.Runner == statefile.RunnerOnce
		switch {
		case last.IsZero() && single:
			fmt.Fprintln(r.Err, "Waiting for another run to release the lease.")
		case last.IsZero():
			fmt.Fprintf(r.Err, "Checking whether agent %s is running.\n", printable.Text(beat.Lease.Holder))
		case beat.RenewedAt.Equal(last):
		case !single:
			return beat, true, nil
		default:
			changed = r.Clock.Now()
		}
		last = beat.RenewedAt
		if err := sleep.For(ctx, r.Clock, time.Second); err != nil {
			return beat, false, err
		}
	}
	return beat, false, nil
}
