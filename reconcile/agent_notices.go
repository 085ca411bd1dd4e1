package reconcile

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/announce"
	"ichor.maesh.dev/statefile"
)

// noticeInterval is how often the agent checks its own problems. A blocked pass or a hung poll
// must not delay that.
const noticeInterval = 5 * time.Second

// ownNotices holds what the agent has announced about itself.
type ownNotices struct {
	sync.Mutex
	announce.Agent
}

// watchSelf announces the agent's own problems until ctx ends.
func (a *Agent) watchSelf(ctx context.Context, firstPoll <-chan struct{}) {
	select { // Until then, an inherited Git outage would look resolved.
	case <-ctx.Done():
	case <-firstPoll:
	}
	for sleep.For(ctx, a.clock, noticeInterval) == nil {
		report, forge := a.Report(), a.forgeProblem()
		a.notices.Lock()
		messages := a.notices.Observe(obstaclesOf(report, forge, a.notices.Announced()), core.Stamp(a.clock.Now()))
		a.notices.Unlock()
		a.notify(messages)
	}
}

// obstaclesOf returns each reason that stops the agent, however many clusters it affects.
func obstaclesOf(report Report, forgeProblem string, announced []string) map[string]announce.Obstacle {
	obstacles := map[string]announce.Obstacle{}
	add := func(reasonName, cause string, clusters ...string) {
		had := obstacles[reasonName]
		obstacles[reasonName] = announce.Obstacle{Cause: cmp.Or(had.Cause, cause), Clusters: append(had.Clusters, clusters...)}
	}
	// An agent on standby leaves Git to the active one.
	active := slices.ContainsFunc(report.Leases, func(l statefile.LeaseStatus) bool { return l.Held || l.Holder == "" && !l.ObserveOnly })
	switch {
	case report.Rewound && (active || slices.Contains(announced, "RevisionRewound")):
		add("RevisionRewound", report.Git)
	case !report.Rewound && report.Git != "" && (active || slices.Contains(announced, "GitUnavailable")):
		add("GitUnavailable", report.Git)
	}
	for _, c := range report.Clusters {
		commitFailed := c.Ready.Reason == "RevisionRefused" && len(c.History) > 0 // The cluster announces that.
		if c.Blocked && !commitFailed && announce.IsObstacle(c.Ready.Reason) {
			add(c.Ready.Reason, c.Ready.Message, c.Name)
		}
		if c.historyProblem != "" { // The cluster's own notifications depend on its history.
			add("StateUnavailable", c.historyProblem)
		}
	}
	if forgeProblem != "" {
		add("ForgeRefused", forgeProblem)
	}
	return obstacles
}

func (a *Agent) inheritNotices(announced []string) {
	a.notices.Lock()
	defer a.notices.Unlock()
	a.notices.Inherit(announced, core.Stamp(a.clock.Now()))
}

func (a *Agent) announced() []string {
	a.notices.Lock()
	defer a.notices.Unlock()
	return a.notices.Announced()
}
