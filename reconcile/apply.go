package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/internal/drain"
	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/statefile"
)

// Apply reconciles the named clusters at commit, which must be the source's newest, until each has
// an outcome or waits for a person or a window. It does not poll the source again. progress gets a
// cluster's report after each pass, from one goroutine per cluster.
//
// If ctx ends first, Apply waits for the calls in flight, and returns the last report with an error.
func (a *Agent) Apply(ctx context.Context, commit string, clusters []string, progress func(ClusterReport)) (Report, error) {
	end, err := a.beginSingle(ctx)
	if err != nil {
		return Report{}, err
	}
	if head, _ := a.head(); head.Commit != commit {
		end(false)
		return Report{}, fmt.Errorf("the repository has moved from commit %.12s to %.12s", commit, head.Commit)
	}
	a.mu.Lock()
	for name := range a.workers {
		if !slices.Contains(clusters, name) {
			delete(a.workers, name)
		}
	}
	a.mu.Unlock()
	var group sync.WaitGroup
	var working atomic.Int64
	working.Store(int64(len(a.current())))
	for _, w := range a.current() {
		group.Go(func() { w.apply(ctx, &working, progress) })
	}
	group.Wait()
	report := a.Report()
	end(ctx.Err() == nil)
	return report, ctx.Err()
}

// apply makes passes until the cluster has been at rest for long enough. It keeps observing while
// other clusters are working, because its status counts as live for as long as the lease is held.
func (w *worker) apply(ctx context.Context, working *atomic.Int64, progress func(ClusterReport)) {
	defer w.close()
	a := w.agent
	rested := sync.OnceFunc(func() {
		if working.Add(-1) == 0 {
			a.wakeAll()
		}
	})
	var rest status.Rest
	var since time.Time
	for {
		wait := w.once(ctx)
		// Backups block this loop, so they must not delay the confirmation of a tried config.
		if s := w.report().State; w.due != nil && w.owned && s != nil && len(s.Intents()) == 0 && !activity.Trying(s) {
			w.due(ctx)
			w.refresh()
		}
		if ctx.Err() != nil {
			return
		}
		report := a.reportOf(w)
		progress(report)
		now := status.RestOfBlocked(report.Ready.Reason, a.timing)
		if !report.Blocked {
			now = status.RestOf(report.Status(a.clock.Now()), report.State, a.timing)
		}
		if now != rest {
			rest, since = now, a.clock.Now()
		}
		if !rest.Reached || a.clock.Since(since) < rest.Hold {
			wait = min(wait, a.timing.Busy)
		} else if rested(); working.Load() == 0 {
			return
		}
		w.sleep(ctx, wait)
	}
}

// Unfinished describes what stays on the machines if nothing continues from a state.
func Unfinished(s *statefile.State) (lines []string) {
	cordon := func(machine string, e *statefile.Evacuation) {
		if drain.CordonPending(e) {
			lines = append(lines, machine+" may be cordoned until the work continues")
		}
	}
	for _, f := range s.AllFlights() {
		if r := f.Rollout; r != nil {
			if cordon(r.Machine, r.Evacuation); core.Trying(s, r.Machine) {
				lines = append(lines, r.Machine+" is trying a config, which Talos rolls back within minutes")
			}
		}
		if f.Node != nil {
			cordon(f.Node.Machine, f.Node.Evacuation)
		}
	}
	for _, op := range s.Operations {
		cordon(op.Target, op.Evacuation)
	}
	for _, left := range s.Cordons {
		cordon(left.Machine, &left.Evacuation)
	}
	return lines
}
