package core

import (
	"time"

	"ichor.maesh.dev/statefile"
)

// timeMark is a time that a state remembers, of what has been so since.
type timeMark struct {
	what string
	at   int64
}

func momentOf(what string, at time.Time) timeMark { return timeMark{what, at.UnixMilli()} }

// momentAge is for how long this process has known of a moment. Nobody sets that clock, as somebody may set the one by which the state's times are
// stamped. Before says that the moment stood in the state already when this process became the writer.
type momentAge struct {
	passed time.Duration
	before bool
}

// ElapsedAtLeast is how long something has been so for certain: as long as this process has known of it. What an earlier one saw begins anew, since
// nobody can say how far that one's clock was set. So waits what must not be done too early.
func (in *Input) ElapsedAtLeast(what string, at time.Time) time.Duration {
	if in.ages == nil {
		return in.Now.Sub(at)
	}
	return in.ages[momentOf(what, at)].passed
}

// Elapsed is certainly for what people are told of, or waits without harm: what an earlier process saw counts by the clock that it went by.
func (in *Input) Elapsed(what string, at time.Time) time.Duration {
	if in.ages == nil {
		return in.Now.Sub(at)
	}
	age := in.ages[momentOf(what, at)]
	if age.before {
		return max(age.passed, in.Now.Sub(at))
	}
	return age.passed
}

// The names of moments.
func JoinMoment(key string) string                     { return "join " + key }
func RepairMoment(join *statefile.JoinState) string    { return "mending " + join.Machine }
func SilentMoment(op *statefile.OperationState) string { return "silence " + op.Digest }
func StepMoment(op *statefile.OperationState) string   { return "step " + op.Digest }
func CallMoment(intent statefile.Intent) string        { return "call " + intent.Nonce }
func RolloutMoment(r *statefile.RolloutState) string   { return "rollout " + r.Machine }
func UnhealthyMoment(machine string) string            { return "unhealthy " + machine }
func quietMoment(machine string) string                { return "quiet " + machine }
func DrainMoment(machine string, e *statefile.Evacuation) string {
	return "evacuation " + DrainKey(machine, e)
}

// moments are those that a state remembers and that something waits by.
func moments(s *statefile.State) map[timeMark]bool {
	all := map[timeMark]bool{}
	add := func(what string, at time.Time) {
		if !at.IsZero() {
			all[momentOf(what, at)] = true
		}
	}
	for name, m := range s.Machines {
		if m.Unhealthy != nil {
			add(UnhealthyMoment(name), m.Unhealthy.Since)
			add(quietMoment(name), m.Unhealthy.QuietSince)
		}
	}
	for key, join := range s.Joins {
		add(JoinMoment(key), join.FirstSeen)
		add(RepairMoment(join), join.ActAt)
	}
	for _, op := range s.Operations {
		if op.Phase.Over() {
			continue
		}
		add(SilentMoment(op), op.SilentSince)
		add(StepMoment(op), op.StepSince)
		if op.Evacuation != nil {
			add(DrainMoment(op.Target, op.Evacuation), op.Evacuation.Since)
		}
	}
	if s.Intent != nil {
		add(CallMoment(*s.Intent), s.Intent.At)
	}
	if r := s.Rollout; r != nil {
		add(RolloutMoment(r), r.Since)
		if r.Evacuation != nil {
			add(DrainMoment(r.Machine, r.Evacuation), r.Evacuation.Since)
		}
	}
	return all
}

// KnownMoments keeps since when this process has known of each moment of a cluster's state.
type KnownMoments struct {
	since map[timeMark]knownSince
	// epoch is the writer under which it looked last.
	epoch uint64
}

type knownSince struct {
	at     statefile.Instant
	before bool
}

// Update looks at a state, and says how old its moments are.
func (k *KnownMoments) Update(s *statefile.State, now statefile.Instant) map[timeMark]momentAge {
	tookOver := k.since == nil || k.epoch != s.Writer.Epoch
	k.epoch = s.Writer.Epoch
	since, ages := map[timeMark]knownSince{}, map[timeMark]momentAge{}
	for m := range moments(s) {
		known, is := k.since[m]
		if !is {
			known = knownSince{now, tookOver}
		}
		since[m], ages[m] = known, momentAge{now.Passed(known.at), known.before}
	}
	k.since = since
	return ages
}

// WatchedFor says whether this process has been at it long enough to have seen a silence of that length: one that takes over after the limit of a
// call gives nothing up before.
func (in *Input) WatchedFor(silence time.Duration) bool {
	return in.TimeAsWriter(in.State) >= silence+in.Timing.Patience
}

// IntentAge is how long ago a call was begun, at least. Another writer stamped it by a clock of its own, which may have been hours ahead; but it was
// before this process took over.
func (in *Input) IntentAge(intent statefile.Intent) time.Duration {
	age := in.Elapsed(CallMoment(intent), intent.At)
	if intent.Writer.Epoch != in.State.Writer.Epoch {
		age = max(age, in.TimeAsWriter(in.State))
	}
	return age
}
