package converge

import (
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// defragment plans the next call of a scheduled defragmentation. Each call takes the cluster lock
// separately, so other work can go between two members.
func defragment(d *steps.Decision) (r steps.Result) {
	spec := d.In.Cluster.Object.Spec.Defragment()
	if spec == nil {
		d.Next.Defragmentation = nil
		dropDefragmentFailures(d.Next)
		return r
	}
	run := d.Next.Defragmentation
	if run == nil {
		d.Next.Defragmentation = &clusterstate.Defragmentation{After: d.In.Timestamp()}
		return r
	}
	schedule, err := backup.ParseSchedule(spec.Schedule)
	if err != nil {
		return r // Decoding refuses such a schedule.
	}
	next := schedule.Next(run.After)
	due := !next.IsZero() && !next.After(d.In.Now)
	if !due || d.Queued(activity.Defragment) != diag.None || !stillReady(d) {
		return r
	}
	dropDefragmentFailures(d.Next)
	name := nextToDefragment(d, spec.MinUnusedBytes())
	seen, _ := d.In.Observed(name)
	switch {
	case name == "":
		endDefragmentation(d.In, d.Next)
		return r
	case !seen.Leads() || len(d.Etcd.Members) == 1:
		r.Action = DefragmentAction(name, seen, "on schedule")
	case run.Forfeits >= mostForfeits:
		failDefragmentation(d.In, d.Next, name, diag.Newf("%s is the etcd leader after %d requests to forfeit leadership", name, run.Forfeits))
		return r
	default:
		r.Action = ForfeitAction(name, seen, "before its scheduled defragmentation")
		r.Action.Attempt = run.Forfeits + 1
	}
	r.Action.Lock = core.LockDefragment
	return r
}

// stillReady reports whether the cluster was Ready in the last pass and still is.
func stillReady(d *steps.Decision) bool {
	if healthy, _ := d.Etcd.Healthy(d.Wanted); !healthy || !core.WasReady(d.Next) {
		return false
	}
	if !d.Cluster.None() || !d.Upgrade.None() {
		return false
	}
	return !slices.ContainsFunc(d.Wanted, func(name string) bool {
		return !d.Eligible(name) || !d.Verdicts[name].None() || core.Unhealthy(d.In, d.Next, name) != ""
	})
}

// nextToDefragment returns a member that this run has not reached and that has enough unused
// space, or "". The leader comes last.
func nextToDefragment(d *steps.Decision, minUnused int64) (leader string) {
	for _, name := range d.Wanted {
		switch seen, _ := d.In.Observed(name); {
		case slices.Contains(d.Next.Defragmentation.Sent, name) || seen.Etcd.DBSize-seen.Etcd.DBSizeInUse < minUnused:
		case !seen.Leads():
			return name
		default:
			leader = name
		}
	}
	return leader
}

// recordDefragmentation counts a call in the same write as its intent, so that a run never repeats it.
func recordDefragmentation(s *clusterstate.State, a core.Action, _ clusterstate.Intent) {
	if a.Kind == core.ActForfeit {
		s.Defragmentation.Forfeits++
		return
	}
	s.Defragmentation.Sent = append(s.Defragmentation.Sent, a.Machine)
}

// resolveDefragmentation resolves a call of the scheduled run, and ends the run if it failed.
func resolveDefragmentation(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	var outcome steps.Outcome
	switch run, forfeit := d.Next.Defragmentation, intent.Action == string(core.ActForfeit); {
	case intent.Outcome == clusterstate.OutcomeRefused:
		if outcome = steps.RefusedByMachine(intent); run != nil && forfeit {
			run.Forfeits--
		} else if run != nil {
			run.Sent = slices.DeleteFunc(run.Sent, func(name string) bool { return name == intent.Machine })
		}
	case forfeit:
		outcome = ResolveForfeit(d.In, intent)
	default:
		outcome = ResolveDefragment(d.In, intent)
	}
	if outcome.Failure != diag.None {
		failDefragmentation(d.In, d.Next, intent.Machine, outcome.Failure)
	}
	return outcome
}

func failDefragmentation(in *core.Input, next *clusterstate.State, name string, why diag.Message) {
	endDefragmentation(in, next)
	if memory := next.Machines[name]; memory != nil {
		core.RaiseCondition(in, memory, core.ConditionDefragmentFailed, diag.Newf("the scheduled defragmentation stopped: %s", why).
			With(remedy.Do("wait for the next run"), remedy.Run("ichor etcd defrag %s --allow-leader", name)))
	}
}

func endDefragmentation(in *core.Input, next *clusterstate.State) {
	next.Defragmentation = &clusterstate.Defragmentation{After: in.Timestamp()}
}

func dropDefragmentFailures(s *clusterstate.State) {
	for _, memory := range s.Machines {
		memory.Conditions.Drop(core.ConditionDefragmentFailed)
	}
}
