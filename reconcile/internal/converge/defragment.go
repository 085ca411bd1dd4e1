package converge

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// Defragment plans the next call of a scheduled defragmentation. Each call takes the cluster lock
// separately, so other work can go between two members.
func Defragment(d *steps.Decision) {
	spec := d.In.Cluster.Object.Spec.Defragment()
	if spec == nil {
		d.Next.Defragmentation = nil
		dropDefragmentFailures(d.Next)
		return
	}
	run := d.Next.Defragmentation
	if run == nil {
		d.Next.Defragmentation = &statefile.Defragmentation{After: d.In.Timestamp()}
		return
	}
	schedule, err := backup.ParseSchedule(spec.Schedule)
	if err != nil {
		return // Decoding refuses such a schedule.
	}
	if due := schedule.Next(run.After); due.IsZero() || due.After(d.In.Now) || !readyAndIdle(d) {
		return
	}
	dropDefragmentFailures(d.Next)
	name := nextToDefragment(d, spec.MinUnusedBytes())
	seen, _ := d.In.Observed(name)
	var action *core.Action
	switch {
	case name == "":
		endDefragmentation(d.In, d.Next)
		return
	case !seen.Leads() || len(d.Etcd.Members) == 1:
		action = steps.DefragmentAction(name, seen, "on schedule")
	case run.Forfeits >= steps.MostForfeits:
		failDefragmentation(d.In, d.Next, name, fmt.Sprintf("%s is the etcd leader after %d requests to forfeit leadership", name, run.Forfeits))
		return
	default:
		action = steps.ForfeitAction(name, seen, "before its scheduled defragmentation")
		action.Attempt = run.Forfeits + 1
	}
	action.Lock = core.LockDefragment
	d.Plan.Actions, d.Plan.Busy = []core.Action{*action}, true
}

// readyAndIdle reports whether the cluster was Ready in the last pass and still is, with no work in
// progress. A defragmentation would block until a snapshot of the same member has finished.
func readyAndIdle(d *steps.Decision) bool {
	s := d.Next
	healthy, _ := d.Etcd.Healthy(d.Wanted)
	if !healthy || len(d.Plan.Actions) > 0 || !s.Ready.Status || !d.Cluster.None() || !d.Upgrade.None() || s.Lock != nil || s.Rollout != nil || s.Rollback != nil || s.Rotation != nil {
		return false
	}
	for _, b := range s.Backups {
		if b.Attempt != nil {
			return false
		}
	}
	return !slices.ContainsFunc(s.Operations, func(op *statefile.OperationState) bool { return !op.Phase.Over() }) &&
		!slices.ContainsFunc(d.Wanted, func(name string) bool {
			return !d.Eligible(name) || !d.Verdicts[name].None() || core.Unhealthy(d.In, s, name) != ""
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
func recordDefragmentation(s *statefile.State, a core.Action) {
	if a.Kind == core.ActForfeit {
		s.Defragmentation.Forfeits++
		return
	}
	s.Defragmentation.Sent = append(s.Defragmentation.Sent, a.Machine)
}

// resolveDefragmentation resolves a call of the scheduled run, and ends the run if it failed.
func resolveDefragmentation(in *core.Input, next *statefile.State, intent statefile.Intent, _ core.EtcdView) (steps.Resolution, string) {
	var outcome steps.Outcome
	switch run, forfeit := next.Defragmentation, intent.Action == string(core.ActForfeit); {
	case intent.Outcome == statefile.OutcomeRefused:
		if outcome = steps.RefusedByMachine(intent); run != nil && forfeit {
			run.Forfeits--
		} else if run != nil {
			run.Sent = slices.DeleteFunc(run.Sent, func(name string) bool { return name == intent.Machine })
		}
	case forfeit:
		outcome = steps.ResolveForfeit(in, intent, "")
	default:
		outcome = steps.ResolveDefragment(in, intent, "")
	}
	if outcome.Failure != "" {
		failDefragmentation(in, next, intent.Machine, outcome.Failure)
	}
	return outcome.Result, outcome.Message
}

func failDefragmentation(in *core.Input, next *statefile.State, name, why string) {
	endDefragmentation(in, next)
	if memory := next.Machines[name]; memory != nil {
		core.RaiseCondition(in, memory, core.ConditionDefragmentFailed, fmt.Sprintf("the scheduled defragmentation stopped: %s; wait for the next run, or run %s",
			why, core.EtcdCommand(in.Cluster.Name(), "defrag", name, "--allow-leader")))
	}
}

func endDefragmentation(in *core.Input, next *statefile.State) {
	next.Defragmentation = &statefile.Defragmentation{After: in.Timestamp()}
}

func dropDefragmentFailures(s *statefile.State) {
	for _, memory := range s.Machines {
		core.DropCondition(memory, core.ConditionDefragmentFailed)
	}
}
