package core

import (
	"time"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// momentAge is the monotonic time since this process first saw a moment. before is set if the
// moment was already in the state when this process became the writer.
type momentAge struct {
	passed time.Duration
	before bool
}

// Ages is the monotonic time for which this process has known each moment in the state.
type Ages struct {
	of map[moment]momentAge
	// observed is the time for which the machines have been observed without a gap.
	observed time.Duration
}

// ElapsedAtLeast returns the monotonic time since this process first saw a timestamp in the state. An
// earlier process's clock cannot be trusted, so its time does not count. Use it where acting early is
// unsafe.
func (in *Input) ElapsedAtLeast(at time.Time) time.Duration {
	if in.ages == nil {
		return in.Now.Sub(at)
	}
	return in.ages.of[momentOf(at)].passed
}

// Elapsed is like ElapsedAtLeast but also counts wall time from before a takeover. Use it for
// messages and for waits that may safely end early.
func (in *Input) Elapsed(at time.Time) time.Duration {
	if in.ages == nil {
		return in.Now.Sub(at)
	}
	age := in.ages.of[momentOf(at)]
	if age.before {
		return max(age.passed, in.Now.Sub(at))
	}
	return age.passed
}

// KnownMoments tracks when this process first saw each moment in a cluster's state.
type KnownMoments struct {
	since map[moment]knownSince
	// epoch is the writer epoch at the last Update, and updated its time.
	epoch   uint64
	updated statefile.Instant
	// resumed is the first Update since a takeover or a gap.
	resumed statefile.Instant
}

type knownSince struct {
	at     statefile.Instant
	before bool
	// fields is how many fields held the moment at the last Update.
	fields int
}

// Update records the moments in s and returns their ages.
func (k *KnownMoments) Update(s *clusterstate.State, now statefile.Instant) *Ages {
	tookOver := k.since == nil || k.epoch != s.Writer.Epoch
	if tookOver || now.Since(k.updated) > longestGap {
		k.resumed = now
	}
	found := momentsIn(s)
	since := make(map[moment]knownSince, len(found))
	ages := &Ages{of: make(map[moment]momentAge, len(found)), observed: now.Passed(k.resumed)}
	for m, fields := range found {
		known, is := k.since[m]
		// After the clock was set back, a new timestamp can equal an old one. A past one is only a copy.
		stampedAgain := fields > known.fields && m >= momentOf(k.updated.Wall)
		if !is || stampedAgain {
			known = knownSince{at: now, before: tookOver}
		}
		known.fields = fields
		since[m] = known
		ages.of[m] = momentAge{now.Passed(known.at), known.before}
	}
	k.since = since
	k.epoch = s.Writer.Epoch
	k.updated = now
	return ages
}

// longestGap is the longest time between two passes during which the machines count as observed.
const longestGap = time.Minute

// Stabilizing reports whether a machine is ready, but has not been observed for long enough to prove
// it, because no agent ran or this one was suspended. The wait for it must not time out yet.
func (in *Input) Stabilizing(name string) bool {
	observed := in.TimeAsWriter(in.State)
	if in.ages != nil {
		observed = in.ages.observed
	}
	seen, _ := in.Observed(name)
	return RunsReady(seen) && observed < in.Timing.Quiet+in.Timing.Patience
}

// SuspendedSince reports whether this process stopped observing for a while after the given time.
func (in *Input) SuspendedSince(at time.Time) bool {
	return in.ages != nil && in.Now.Sub(at) > in.ages.observed+longestGap
}

// WatchedFor reports whether this process has been the writer long enough to observe a silence of
// that length. Until then, a new writer must not give up on an overdue call.
func (in *Input) WatchedFor(silence time.Duration) bool {
	return in.TimeAsWriter(in.State) >= silence+in.Timing.Patience
}

// IntentAge returns the age of an intent. Another writer's clock may have been hours ahead, but its
// intent is at least as old as this process's takeover.
func (in *Input) IntentAge(intent clusterstate.Intent) time.Duration {
	age := in.Elapsed(intent.At)
	if intent.Writer.Epoch != in.State.Writer.Epoch {
		age = max(age, in.TimeAsWriter(in.State))
	}
	return age
}
