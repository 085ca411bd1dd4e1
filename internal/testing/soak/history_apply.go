package soak

import (
	"context"
	"time"

	"ichor.maesh.dev/reconcile"
)

const (
	// applyEvery is how soon 'ichor apply' runs again without a new commit.
	applyEvery = 10 * time.Minute
	// applyTimeout is how long a run may keep a newer commit waiting.
	applyTimeout = 20 * time.Minute
)

// runApply is one run of 'ichor apply' on all clusters.
func (w *World) runApply(ctx context.Context, p *process) {
	var names []string
	for _, c := range w.clusters {
		names = append(names, c.Name)
	}
	commit := w.git.Tip()
	report, err := p.agent.Apply(ctx, commit, names, func(reconcile.ClusterReport) {
		if time.Since(p.started) > w.scaled(applyTimeout) && w.git.Tip() != commit {
			p.terminate("because its commit is superseded")
		}
	})
	if p.isDead() {
		return
	}
	w.say("%s ends: %v", p.id, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && len(report.Clusters) > 0 {
		p.host.applied = commit
		w.monitor.reports.applyEnded(p)
	}
}

// awaitCommit waits after a complete run of 'ichor apply' until the next one is due.
func (r *run) awaitCommit(h *host) {
	for ends := time.Now().Add(applyEvery); time.Now().Before(ends) && h.applied == r.w.git.Tip(); {
		select {
		case <-r.stopping:
			return
		case <-time.After(5 * time.Second):
		}
	}
	h.applied = ""
}
