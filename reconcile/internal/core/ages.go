package core

import (
	"time"

	"ichor.maesh.dev/statefile"
)

// timeMark identifies a moment: a timestamp in the state from which a wait is measured.
type timeMark struct {
	what string
	at   int64
}

func momentOf(what string, at time.Time) timeMark { return timeMark{what, at.UnixMilli()} }

// momentAge is the monotonic time since this process first saw a moment. before is set if the
// moment was already in the state when this process became the writer.
type momentAge struct {
	passed time.Duration
	before bool
}

// ElapsedAtLeast returns the monotonic time since this process first saw a moment. An earlier
// process's clock cannot be trusted, so its time does not count. Use it where acting early is
// unsafe.
func (in *Input) ElapsedAtLeast(what string, at time.Time) time.Duration {
	if in.ages == nil {
		return in.Now.Sub(at)
	}
	return in.ages[momentOf(what, at)].passed
}

// Elapsed is like ElapsedAtLeast but also counts wall time from before a takeover. Use it for
// messages and for waits that may safely end early.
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

// InitialManifestsMoment names the first attempt to create the initial manifests of a commit.
const InitialManifestsMoment = "initial manifests"

// BootstrapMoment names the last progress of a machine whose etcd has not started.
const BootstrapMoment = "bootstrap"

// The names of moments.
func JoinMoment(key string) string                     { return "join " + key }
func RepairMoment(join *statefile.JoinState) string    { return "mending " + join.Machine }
func SilentMoment(op *statefile.OperationState) string { return "silence " + op.Digest }
func StepMoment(op *statefile.OperationState) string   { return "step " + op.Digest }
func CallMoment(intent statefile.Intent) string        { return "call " + intent.Nonce }
func RolloutMoment(r *statefile.RolloutState) string   { return "rollout " + r.Machine }
func UpgradeMoment(machine string) string              { return "upgrade " + machine }
func UnhealthyMoment(machine string) string            { return "unhealthy " + machine }
func quietMoment(machine string) string                { return "quiet " + machine }
func DrainMoment(machine string, e *statefile.Evacuation) string {
	return "evacuation " + DrainKey(machine, e)
}

// moments returns the timestamps in the state from which waits are measured.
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
		shutdownMoments(op.Shutdown, add)
		if op.Evacuation != nil {
			add(DrainMoment(op.Target, op.Evacuation), op.Evacuation.Since)
		}
	}
	if b := s.Bootstrap; b != nil {
		add(BootstrapMoment, b.Wait.Since)
	}
	if m := s.InitialManifests; m != nil {
		add(InitialManifestsMoment, m.Since)
	}
	addDrain := func(machine string, e *statefile.Evacuation) {
		if e != nil {
			add(DrainMoment(machine, e), e.Since)
		}
	}
	for _, f := range s.AllFlights() {
		if f.Intent != nil {
			add(CallMoment(*f.Intent), f.Intent.At)
		}
		if r := f.Rollout; r != nil {
			add(RolloutMoment(r), r.Since)
			addDrain(r.Machine, r.Evacuation)
		}
		if c := f.Component; c != nil {
			add(UpgradeMoment(c.Machine), c.Since)
		} else if n := f.Node; n != nil {
			add(UpgradeMoment(n.Machine), n.Since)
			addDrain(n.Machine, n.Evacuation)
		}
	}
	if r := s.Rotation; r != nil {
		add(RotationMoment, r.Since)
	}
	if s.Soaks != nil {
		add(SoakMoment, s.Soaks.ObservedAt)
	}
	handoverMoments(s, add)
	gateMoments(s, add)
	workloadMoments(s, add)
	return all
}

// KnownMoments tracks when this process first saw each moment in a cluster's state.
type KnownMoments struct {
	since map[timeMark]knownSince
	// epoch is the writer epoch at the last Update, and updated its time.
	epoch   uint64
	updated statefile.Instant
	// resumed is the first Update since a takeover or a gap.
	resumed statefile.Instant
}

type knownSince struct {
	at     statefile.Instant
	before bool
}

// Update records the moments in s and returns their ages.
func (k *KnownMoments) Update(s *statefile.State, now statefile.Instant) map[timeMark]momentAge {
	tookOver := k.since == nil || k.epoch != s.Writer.Epoch
	k.epoch = s.Writer.Epoch
	if tookOver || now.Since(k.updated) > longestGap {
		k.resumed = now
	}
	k.updated = now
	since, ages := map[timeMark]knownSince{}, map[timeMark]momentAge{resumedMark: {passed: now.Passed(k.resumed)}}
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

// longestGap is the longest time between two passes during which the machines count as observed.
const longestGap = time.Minute

// resumedMark has the time for which the machines have been observed without a gap.
var resumedMark = timeMark{what: "resumed"}

// Stabilizing reports whether a machine is ready, but has not been observed for long enough to prove
// it, because no agent ran or this one was suspended. The wait for it must not time out yet.
func (in *Input) Stabilizing(name string) bool {
	observed := in.TimeAsWriter(in.State)
	if in.ages != nil {
		observed = in.ages[resumedMark].passed
	}
	seen, _ := in.Observed(name)
	return RunsReady(seen) && observed < in.Timing.Quiet+in.Timing.Patience
}

// SuspendedSince reports whether this process stopped observing for a while after the given time.
func (in *Input) SuspendedSince(at time.Time) bool {
	return in.ages != nil && in.Now.Sub(at) > in.ages[resumedMark].passed+longestGap
}

// WatchedFor reports whether this process has been the writer long enough to observe a silence of
// that length. Until then, a new writer must not give up on an overdue call.
func (in *Input) WatchedFor(silence time.Duration) bool {
	return in.TimeAsWriter(in.State) >= silence+in.Timing.Patience
}

// IntentAge returns the age of an intent. Another writer's clock may have been hours ahead, but its
// intent is at least as old as this process's takeover.
func (in *Input) IntentAge(intent statefile.Intent) time.Duration {
	age := in.Elapsed(CallMoment(intent), intent.At)
	if intent.Writer.Epoch != in.State.Writer.Epoch {
		age = max(age, in.TimeAsWriter(in.State))
	}
	return age
}
