package reporter

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/statefile/clusterstate"
)

// repairedCommits is how many commits of a cluster are compared with the forge after a takeover.
const repairedCommits = 10

// verdict is what the status of a commit shows.
type verdict struct {
	outcome clusterstate.CommitOutcome
	// by is the later commit whose outcome this is, or "".
	by string
}

// posted holds the verdict that was last queued for each commit of a cluster.
type posted map[string]verdict

// statusUpdate is a commit status to set.
type statusUpdate struct {
	commit string
	verdict
	// repair means that an earlier agent may have set it. It is then set only if the forge shows
	// another status, or none for the newest commit.
	repair, newest bool
}

// diffStatuses returns the updates, oldest first, that bring the forge from before to a cluster's
// commits. Before is nil after a takeover, which happened at since. A superseded commit takes the
// outcome of the one that replaced it unless it was reverted, as with 'ichor status --commit'.
func diffStatuses(before posted, commits []clusterstate.HistoryEntry, since time.Time) (posted, []statusUpdate) {
	after := posted{}
	var updates []statusUpdate
	var successor verdict
	for _, e := range slices.Backward(commits) {
		if e.WasPassedOver() {
			continue // Every status would claim a verdict.
		}
		v := verdict{outcome: clusterstate.CommitOutcome{Result: e.Result, Reason: e.Reason}}
		switch {
		case e.WasReverted():
		case e.Result == clusterstate.ResultSuperseded && successor.by != "":
			v = successor
		case e.Result != clusterstate.ResultSuperseded && e.Files != "":
			successor = verdict{v.outcome, e.Hash}
		}
		old := before == nil && e.StartedAt.Before(since) && e.FinishedAt.Before(since)
		// A forge shows the status of a push at its tip.
		for _, commit := range []string{e.Tip, e.Hash} {
			if _, later := after[commit]; later || commit == "" { // A refused commit may be accepted later.
				continue
			}
			after[commit] = v
			if before[commit] != v && (!old || len(after) <= repairedCommits) {
				updates = append(updates, statusUpdate{commit: commit, verdict: v, repair: old, newest: len(after) == 1})
			}
		}
	}
	slices.Reverse(updates)
	return after, updates
}

func statusKey(cluster, commit string) string { return cluster + " " + commit }

// Forge is the part of a forge.Client that sets commit statuses.
type Forge interface {
	StatusOf(clusterstate.CommitOutcome) forge.Status
	Statuses(ctx context.Context, commit string) (map[string]forge.Status, error)
	SetStatus(ctx context.Context, commit, name string, s forge.Status) error
}

// statusSender applies updates. Only the goroutine of its queue uses it, apart from refusal.
type statusSender struct {
	forge Forge
	clock clock.Clock
	// shown caches the statuses of commits since shownAt, because clusters share commits.
	shown   map[string]map[string]forge.Status
	shownAt time.Time
	lastSet time.Time
	// refusal is why the forge refuses the token, or nil.
	refusal atomic.Pointer[string]
}

func (s *statusSender) delivery(cluster, link string, u statusUpdate) delivery {
	return delivery{
		key: statusKey(cluster, u.commit), minor: u.repair,
		about: fmt.Sprintf("status %s of commit %.12s for cluster %s", u.outcome.Result, u.commit, cluster),
		send: func(ctx context.Context) error {
			err := s.send(ctx, "ichor/"+cluster, link, u)
			if forge.Refused(err) {
				s.refusal.Store(new(err.Error()))
			}
			return err
		},
	}
}

func (s *statusSender) send(ctx context.Context, name, link string, u statusUpdate) error {
	status := s.forge.StatusOf(u.outcome)
	if u.by != "" {
		status.Description = printable.Truncate(fmt.Sprintf("Superseded by %.12s. %s", u.by, status.Description), forge.MaxDescription)
	}
	if u.repair {
		statuses, err := s.statuses(ctx, u.commit)
		if err != nil {
			return err
		}
		if shown, exists := statuses[name]; shown == status || !exists && !u.newest {
			return nil
		}
	}
	// GitHub asks for a second between writes.
	if wait := time.Second - s.clock.Since(s.lastSet); wait > 0 {
		if err := sleep.For(ctx, s.clock, wait); err != nil {
			return err
		}
	}
	s.lastSet = s.clock.Now()
	status.URL = link
	err := s.forge.SetStatus(ctx, u.commit, name, status)
	if err == nil {
		s.refusal.Store(nil)
	}
	return err
}

func (s *statusSender) statuses(ctx context.Context, commit string) (map[string]forge.Status, error) {
	if s.clock.Since(s.shownAt) > time.Minute {
		s.shown, s.shownAt = map[string]map[string]forge.Status{}, s.clock.Now()
	}
	if statuses, cached := s.shown[commit]; cached {
		return statuses, nil
	}
	statuses, err := s.forge.Statuses(ctx, commit)
	if err == nil {
		s.shown[commit] = statuses
	}
	return statuses, err
}
