package core

import (
	"fmt"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// WindowOpen says whether a window is open by this machine's clock and by that of who wrote the state last: where one of them is wrong, a machine
// is not rebooted in the middle of the day.
func (in *Input) WindowOpen(s *statefile.State) (open bool, next string) {
	windows := in.Cluster.Object.Spec.Rollout.Windows
	if behind := s.Latest.Sub(in.Now); behind > MaxClockLag {
		return false, fmt.Sprintf("whether one is open is not known: the state was written at %s by some clock, and this machine's is %s behind that; correct the clock, or if that "+
			"other one was ahead, ichor state accept %s goes on from this one's time", s.Latest.UTC().Format(time.RFC3339), behind.Round(time.Second), in.Cluster.Name())
	}
	if open, next = windowOpen(windows, in.Now); !open {
		return false, next
	}
	return windowOpen(windows, s.Time(in.Now))
}

// windowOpen says whether one of the windows is open, and when the next one opens. A schedule that doesn't parse opens none.
func windowOpen(windows []schema.Window, now time.Time) (open bool, next string) {
	now = now.UTC()
	var first time.Time
	for _, window := range windows {
		schedule, err := backup.ParseSchedule(window.Schedule)
		if err != nil {
			continue
		}
		// The latest opening before now is the first after a window's length ago, if there is one.
		if began := schedule.Next(now.Add(-time.Duration(window.Duration))); !began.IsZero() && !began.After(now) {
			return true, ""
		}
		if at := schedule.Next(now); first.IsZero() || !at.IsZero() && at.Before(first) {
			first = at
		}
	}
	if first.IsZero() {
		return false, "none will, as spec.rollout.windows stand"
	}
	return false, "the next at " + first.Format("2006-01-02 15:04Z")
}

// MaxClockLag is how far the clock may be behind the latest time in the state.
const MaxClockLag = time.Hour
