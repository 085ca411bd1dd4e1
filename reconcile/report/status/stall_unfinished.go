package status

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// unfinishedWatch times what Git declares and Ichor does not complete by itself. Only the time without
// other work counts, because that work may complete it. Such work neither restarts the timer nor ends the stall.
type unfinishedWatch struct {
	rested map[string]time.Duration
	passAt time.Time
}

// advance returns the condition Stalled of each machine that has reached the limit.
func (w *unfinishedWatch) advance(plan core.Plan, working bool, limits Limits, now time.Time) map[string]clusterstate.Condition {
	working = working || hasTimeout(plan.Next, plan.Waits)
	passed := min(max(0, now.Sub(w.passAt)), limits.Timing.Patience) // The process may have been suspended.
	rested := map[string]time.Duration{}
	overdue := map[string]clusterstate.Condition{}
	for name, change := range unfinishedChanges(plan.Next, plan.Waits, working) {
		spent, timed := w.rested[name]
		if timed && !working {
			spent += passed
		}
		rested[name] = spent
		if earlier := readout.Find(plan.Next.Machines[name], conditionStalled); earlier != nil && earlier.Reason == change.Reason {
			overdue[name] = change.Condition(conditionStalled, earlier.Since)
		} else if spent >= limits.withoutProgress() {
			overdue[name] = change.Condition(conditionStalled, core.Stamp(now.Add(-spent)))
		}
	}
	*w = unfinishedWatch{rested: rested, passAt: now}
	return overdue
}

// unfinishedChanges returns, by machine, the replacement of a control plane, or else the versions and
// settings that are not in effect. It returns none while an operation or an upgrade may be completing them.
func unfinishedChanges(s *clusterstate.State, waits core.Waits, working bool) map[string]core.Verdict {
	replacing := readout.Of(s.Ready).Reason == "Transitioning"
	if s.Observing || stopsAllWork(s) || holdsUpOthers(s) {
		return nil
	}
	if working && (replacing || s.Upgrade != nil) {
		return nil
	}
	found := map[string]core.Verdict{}
	if replacing {
		for _, name := range orControlPlanes(s, nil) {
			found[name] = withExit(reason.Status.Of(readout.Of(s.Ready).Reason), readout.Of(s.Ready).Message)
		}
		return found
	}
	for name, m := range s.Machines {
		for _, kind := range core.NotInEffect {
			c := readout.Find(m, kind)
			postponed := waits.Declared && kind != core.ConditionAhead // A manifest sync follows the upgrade.
			if c != nil && !postponed && isMember(m.Removed, readout.Of(m.Ready).Reason) {
				found[name] = withExit(reason.Condition.Of(kind), c.Message)
			}
		}
	}
	return found
}

func withExit(info reason.Info, message diag.Message) core.Verdict {
	return core.Verdict{Reason: info.Name, Message: message.With(remediesOf(message, info)...)}
}
