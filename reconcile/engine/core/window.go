package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// MaxClockLag is how far the clock may be behind the latest time in the state.
const MaxClockLag = time.Hour

// MinuteFormat is how messages show when a wait ends. The time must be in UTC.
const MinuteFormat = "2006-01-02 15:04Z"

// CalendarWait returns the window or the end of a freeze that reboots and upgrades wait for, or diag.None.
// The preposition fits "it reboots in a maintenance window".
func (in *Input) CalendarWait(s *clusterstate.State) (preposition string, what diag.Message) {
	if in.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsWindow {
		return in.windowWait(s, in.Cluster.Object.Spec.Rollout.Freezes)
	}
	if freeze := in.FreezeWait(s); freeze != diag.None {
		return "at", freeze
	}
	return "", diag.None
}

// WindowWait is CalendarWait for a reboot that no freeze stops.
func (in *Input) WindowWait(s *clusterstate.State) (preposition string, what diag.Message) {
	if in.Cluster.Object.Spec.Rollout.RebootPolicy() != schema.RebootsWindow {
		return "", diag.None
	}
	return in.windowWait(s, nil)
}

func (in *Input) windowWait(s *clusterstate.State, freezes []schema.Freeze) (preposition string, what diag.Message) {
	next := in.closed(s, calendar{windowed: true, windows: in.Cluster.Object.Spec.Rollout.Windows, freezes: freezes})
	if next == diag.None {
		return "", diag.None
	}
	return "in", diag.Newf("a maintenance window (%s)", next)
}

// WindowOpen reports whether a window is open and no freeze applies, or else when that will be.
func (in *Input) WindowOpen(s *clusterstate.State) (open bool, next diag.Message) {
	rollout := in.Cluster.Object.Spec.Rollout
	next = in.closed(s, calendar{windowed: true, windows: rollout.Windows, freezes: rollout.Freezes})
	return next == diag.None, next
}

// CalendarOpens returns the end of the current freeze, or else the start of the next window. It is zero if neither applies.
func (in *Input) CalendarOpens(s *clusterstate.State) time.Time {
	if freeze := in.CurrentFreeze(s); freeze != nil {
		return freeze.Until
	}
	rollout := in.Cluster.Object.Spec.Rollout
	if next := nextOpen(rollout.Windows, in.Now); rollout.RebootPolicy() == schema.RebootsWindow && next.After(in.Now) {
		return next
	}
	return time.Time{}
}

// closed checks both the local clock and the last writer's, so that one wrong clock cannot cause
// a reboot at a forbidden time.
func (in *Input) closed(s *clusterstate.State, c calendar) diag.Message {
	if behind := s.Latest.Sub(in.Now); behind > MaxClockLag {
		unknown := "one applies"
		if c.windowed {
			unknown = "one is open"
		}
		return diag.Newf("cannot tell whether %s: the state was last written at %s, and the local clock is %s behind that",
			unknown, s.Latest.UTC().Format(time.RFC3339), behind.Round(time.Second)).With(
			remedy.Do("correct the clock"),
			remedy.Run("ichor state accept %s", in.Cluster.Name()).When("if the previous writer's clock was ahead"),
		)
	}
	return diag.New(cmp.Or(c.closed(in.Now), c.closed(s.Time(in.Now))))
}

// calendar permits work outside its freezes and, if it is windowed, only in its windows.
type calendar struct {
	windowed bool
	windows  []schema.Window
	freezes  []schema.Freeze
}

// closed describes when work may start, or returns "" if it may start now.
func (c calendar) closed(now time.Time) string {
	at, freeze := c.next(now)
	text := "work resumes at "
	switch {
	case at.IsZero():
		return "spec.rollout.windows has no upcoming window"
	case at.Equal(now):
		return ""
	case c.windowed:
		text = "the next opens at "
	}
	text += at.UTC().Format(MinuteFormat)
	if freeze != nil {
		text += ", after " + DescribeFreeze(*freeze)
	}
	return text
}

// DescribeFreeze names a freeze by its reason and its dates.
func DescribeFreeze(f schema.Freeze) string {
	name := "the freeze"
	if f.Reason != "" {
		name += fmt.Sprintf(" %.80q", f.Reason)
	}
	return fmt.Sprintf("%s from %s to %s", name, f.From.UTC().Format(MinuteFormat), f.To.UTC().Format(MinuteFormat))
}

// next returns the first time from at on when work may start, or zero, and the first freeze that
// delays it. Each round passes the end of a freeze.
func (c calendar) next(at time.Time) (_ time.Time, first *schema.Freeze) {
	for {
		if c.windowed {
			at = nextOpen(c.windows, at)
		}
		n := slices.IndexFunc(c.freezes, func(f schema.Freeze) bool { return !at.Before(f.From) && at.Before(f.To) })
		if n < 0 || at.IsZero() {
			return at, first
		}
		at, first = c.freezes[n].To, cmp.Or(first, &c.freezes[n])
	}
}

// nextOpen returns now if a window is open, or else the next start. It skips invalid windows.
func nextOpen(windows []schema.Window, now time.Time) (first time.Time) {
	for _, window := range windows {
		schedule, err := backup.ParseSchedule(window.Schedule)
		zone, unknown := window.Location()
		if err != nil || unknown != nil {
			continue
		}
		// A window is open if it started within the last Duration.
		switch start := nextStart(schedule, zone, now.Add(-time.Duration(window.Duration))); {
		case start.IsZero():
		case !start.After(now):
			return now
		case first.IsZero() || start.Before(first):
			first = start
		}
	}
	return first
}

// nextStart returns the first start after a time, or zero. A window starts when the zone's clock
// first reaches or passes a scheduled time. The cron library would drop a start in a skipped hour
// and repeat one in a repeated hour, so it gets the clock's readings as UTC times.
func nextStart(schedule backup.Schedule, zone *time.Location, after time.Time) time.Time {
	offset := func(t time.Time) time.Duration {
		_, seconds := t.In(zone).Zone()
		return time.Duration(seconds) * time.Second
	}
	for due := schedule.Next(after.Add(offset(after))); !due.IsZero(); due = schedule.Next(due) {
		before := offset(due.Add(-24 * time.Hour))
		start := due.Add(-before)
		if now := offset(start); now != before { // The offset changes before the start.
			change, _ := start.In(zone).ZoneBounds()
			if start = due.Add(-now); start.Before(change) {
				start = change
			}
		}
		if start.After(after) {
			return start
		}
	}
	return time.Time{}
}
