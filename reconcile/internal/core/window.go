package core

import (
	"fmt"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// WindowOpen reports whether a window is open by both the local clock and the last writer's, so
// that one wrong clock cannot cause a reboot outside of a window.
func (in *Input) WindowOpen(s *statefile.State) (open bool, next string) {
	windows := in.Cluster.Object.Spec.Rollout.Windows
	if behind := s.Latest.Sub(in.Now); behind > MaxClockLag {
		return false, fmt.Sprintf("cannot tell whether one is open: the state was last written at %s, and the local clock is %s behind that; "+
			"correct the clock, or run 'ichor state accept %s' if the previous writer's clock was ahead",
			s.Latest.UTC().Format(time.RFC3339), behind.Round(time.Second), in.Cluster.Name())
	}
	if open, next = windowOpen(windows, in.Now); !open {
		return false, next
	}
	return windowOpen(windows, s.Time(in.Now))
}

// windowOpen reports whether a window is open, or when the next opens. It skips invalid schedules.
func windowOpen(windows []schema.Window, now time.Time) (open bool, next string) {
	now = now.UTC()
	var first time.Time
	for _, window := range windows {
		schedule, err := backup.ParseSchedule(window.Schedule)
		if err != nil {
			continue
		}
		// A window is open if it started within the last Duration.
		if began := schedule.Next(now.Add(-time.Duration(window.Duration))); !began.IsZero() && !began.After(now) {
			return true, ""
		}
		if at := schedule.Next(now); first.IsZero() || !at.IsZero() && at.Before(first) {
			first = at
		}
	}
	if first.IsZero() {
		return false, "spec.rollout.windows has no upcoming window"
	}
	return false, "the next opens at " + first.Format("2006-01-02 15:04Z")
}

// MaxClockLag is how far the clock may be behind the latest time in the state.
const MaxClockLag = time.Hour
