package reconcile

import (
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decide"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/statefile"
)

// passOverdue is how long after a successful pass a cluster stays current. It exceeds the default
// Timing.Steady plus Timing.Observe, so that an idle agent's progress never changes.
const passOverdue = 45 * time.Second

// progressLease is a ShardLease that publishes progress; *statefile.Lease is one.
type progressLease interface {
	PublishProgress(report func() statefile.ShardProgress)
	InheritAnnounced(inherit func(announced []string))
	RenewedAt() time.Time
}

func (a *Agent) shardProgress(shard int) statefile.ShardProgress {
	report := statefile.ShardProgress{Clusters: map[string]statefile.Progress{}, Once: a.single && !a.aborted.Load(), Branch: a.branch.Load(),
		Announced: a.announced(), Runner: a.runner}
	for _, w := range a.current() {
		if a.shard(w.name) == shard {
			report.Clusters[w.name] = w.progress()
		}
	}
	return report
}

// noteObserved records that the stored state reflects the observations in the input.
func (w *worker) noteObserved(in *core.Input) {
	w.promotion.observed = w.promotion.began
	details := status.DetailsOf(in, w.decided.Waits)
	w.sizes.Smooth(details.Etcd, in.Now)
	details.Workloads = status.FailingWorkloads(in, w.decided.Next.Trial, w.agent.scrubber.Text)
	details.Revision = w.unstored.details()
	details.Snapshots, details.Reasons = w.keeper.Labels(), w.reasons.Update(in, w.agent.scrubber.Text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observed, w.observedAt, w.failure, w.details = true, in.Now, "", details
}

// noteFailure records why a pass ended before it stored an observation. The caller holds w.mu.
func (w *worker) noteFailure(why statefile.Condition) {
	if !w.observed && why.Reason != "Standby" {
		w.failure = fmt.Sprintf("%s: %.300s", why.Reason, decide.Stable(why.Message))
	}
}

func (w *worker) progress() statefile.Progress {
	forge := w.agent.forgeProblem()
	w.mu.Lock()
	defer w.mu.Unlock()
	p := statefile.Progress{Details: w.details, LastSuccess: w.lastSuccess, Suspect: w.toRevert, ForgeProblem: forge, Starts: w.starts, Stop: w.stop}
	p.HeldChanges = w.heldChanges
	p.Changed = w.changed
	p.Current = !w.agent.single && w.failure == "" && w.agent.clock.Since(w.observedAt) <= passOverdue
	if !p.Current {
		p.ObservedAt, p.Once, p.Problem = w.observedAt.UTC(), w.agent.single && !w.observedAt.IsZero(), w.failure
	}
	return p
}
