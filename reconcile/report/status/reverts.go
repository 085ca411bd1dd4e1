package status

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxReverts is how many undone manual changes a cluster's history keeps.
const maxReverts = 20

// AdvanceReverts returns the undone manual changes after an observation. It does not modify its
// argument. An entry starts when the rollout reaches a drifted machine, covers the machines that
// have the same change, and succeeds once none of them has it.
func AdvanceReverts(reverts []clusterstate.HistoryEntry, c *ClusterStatus, now time.Time) []clusterstate.HistoryEntry {
	reverts = slices.Clone(reverts)
	var drifted, uncovered, fields []string
	started := false
	for _, m := range c.Machines {
		condition := m.condition(core.ConditionDrifted)
		if condition == nil || !m.member() {
			continue
		}
		drifted = append(drifted, m.Name)
		changed := splitList(condition.Subject)
		n := slices.IndexFunc(reverts, func(e clusterstate.HistoryEntry) bool {
			return e.Result == clusterstate.ResultPending && containsAll(splitList(e.Fields), changed)
		})
		switch {
		case m.Reason == "Paused":
		case n >= 0:
			reverts[n].Machines = joinList(append(splitList(reverts[n].Machines), m.Name))
		default:
			uncovered, fields = append(uncovered, m.Name), append(fields, changed...)
			started = started || c.Rollout != nil && c.Rollout.Machine == m.Name || m.Reason == "RebootRequired"
		}
	}
	for n, e := range reverts {
		if e.Result == clusterstate.ResultPending && !core.ContainsAny(splitList(e.Machines), drifted) {
			reverts[n].Result, reverts[n].FinishedAt = clusterstate.ResultSuccess, now
		}
	}
	if started {
		e := clusterstate.HistoryEntry{Machines: joinList(uncovered), Fields: joinList(fields), StartedAt: now}
		e.Result = clusterstate.ResultPending
		reverts = append(reverts, e)
	}
	return reverts[max(0, len(reverts)-maxReverts):]
}

func splitList(list string) []string { return strings.Split(list, ", ") }

func joinList(items []string) string {
	slices.Sort(items)
	return strings.Join(slices.Compact(items), ", ")
}

func containsAll(list, items []string) bool {
	return !slices.ContainsFunc(items, func(item string) bool { return !slices.Contains(list, item) })
}
