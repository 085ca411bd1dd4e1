package announce

import (
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Obstacle is a reason that keeps the agent from part of its work.
type Obstacle struct {
	Cause string
	// Clusters are those that cannot be reconciled because of it.
	Clusters []string
}

// IsObstacle reports whether a pass that ends with the reason has failed, and is not just on standby.
func IsObstacle(why string) bool { return reason.Status.Of(why).Severity >= reason.Fault }

// Agent announces the agent's own problems, each once for all clusters. The zero value has none.
type Agent struct {
	problems []clusterstate.TrackedProblem
	// reasons are those of problems, by ID.
	reasons map[string]string
}

// Observe returns the messages to send, given the current obstacles by reason.
func (a *Agent) Observe(obstacles map[string]Obstacle, now time.Time) (messages []notice.Message) {
	var list []finding
	for _, why := range slices.Sorted(maps.Keys(obstacles)) {
		list = append(list, a.finding(why, obstacles[why]))
	}
	never := func(clusterstate.TrackedProblem) bool { return false }
	t := newTracker(a.problems, now)
	opened := t.observe(list, never)
	if resolved := t.resolve(never); len(resolved) > 0 {
		messages = append(messages, recoveryMessage("", resolved, event{}, nil))
	}
	if a.problems = t.problems; len(opened) > 0 {
		messages = append(messages, alarmMessage("", opened))
	}
	return messages
}

func (a *Agent) finding(why string, o Obstacle) finding {
	first := ""
	if len(o.Clusters) > 0 {
		first = o.Clusters[0]
	}
	f := finding{Problem: status.AgentProblem(why, o.Cause, first), wait: grace}
	if f.Title = "Ichor: " + f.Title; first != "" {
		f.context = []string{"Not reconciled: " + plural.List(o.Clusters, maxListed)}
	}
	if a.reasons == nil {
		a.reasons = map[string]string{}
	}
	a.reasons[f.ID] = why
	return f
}

// Announced returns the reasons that await their recovery.
func (a *Agent) Announced() (reasons []string) {
	for _, p := range a.problems {
		if p.Incident != "" && p.ID != "" {
			reasons = append(reasons, a.reasons[p.ID])
		}
	}
	return reasons
}

// Inherit takes over what another agent has announced. That record is not authenticated, so only
// known reasons are accepted, and no text comes from it.
func (a *Agent) Inherit(reasons []string, now time.Time) {
	t := newTracker(a.problems, now)
	for _, why := range reasons {
		if reason.Status.Of(why).Meaning != "" {
			f := a.finding(why, Obstacle{})
			t.record(f)
			t.announce(f, f.ID)
		}
	}
	a.problems = t.problems
}
