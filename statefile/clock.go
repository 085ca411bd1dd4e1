package statefile

import "time"

// Clocks reads the host's three clocks. The monotonic clock stops during suspend, the boot-time
// clock does not, and the wall clock can be adjusted. Age limits that protect a node use the
// largest of the three durations.
type Clocks interface {
	Now() Instant
}

// Instant is a reading of the three clocks, from one machine and one boot.
type Instant struct {
	Monotonic time.Duration
	Boot      time.Duration
	Wall      time.Time
}

// Since returns the longest time elapsed since then on any of the clocks. It is never negative.
func (i Instant) Since(then Instant) time.Duration {
	return max(i.Monotonic-then.Monotonic, i.Boot-then.Boot, i.Wall.Round(0).Sub(then.Wall.Round(0)), 0)
}

// Passed returns the monotonic time elapsed since then, a lower bound on the real duration. It is
// never negative.
func (i Instant) Passed(then Instant) time.Duration { return max(i.Monotonic-then.Monotonic, 0) }

// SystemClocks returns the host's clocks. Only Instants from the same Clocks are comparable.
// Systems without a boot-time clock use the monotonic clock instead.
func SystemClocks() Clocks { return systemClocks{start: time.Now()} }

type systemClocks struct{ start time.Time }

func (c systemClocks) Now() Instant {
	now := time.Now()
	monotonic := now.Sub(c.start)
	boot, ok := bootTime()
	if !ok {
		boot = monotonic
	}
	return Instant{Monotonic: monotonic, Boot: boot, Wall: now.Round(0)}
}
