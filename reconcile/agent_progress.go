package reconcile

import (
	"time"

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
	report := statefile.ShardProgress{Clusters: map[string]statefile.Progress{}, Once: a.single && !a.aborted.Load(), Branch: a.branch.described.Load(),
		Announced: a.announced(), Runner: a.runner}
	for _, w := range a.current() {
		if a.shard(w.name) == shard {
			report.Clusters[w.name] = w.reports.progress()
		}
	}
	return report
}
