package backup

import (
	"fmt"
	"time"

	"github.com/robfig/cron/v3"

	"ichor.maesh.dev/schema"
)

// retryAfter is how long after a failed attempt the next one is made, unless the schedule comes first.
const retryAfter = 5 * time.Minute

// never is when a schedule is due that doesn't come round again.
var never = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// Schedule is a five-field cron expression in UTC.
type Schedule struct{ schedule cron.Schedule }

// ParseSchedule parses a five-field cron expression.
func ParseSchedule(text string) (Schedule, error) {
	schedule, err := schema.ParseCron(text)
	if err != nil {
		return Schedule{}, fmt.Errorf("the schedule %.60q is not a five-field cron expression: %w", text, err)
	}
	return Schedule{schedule}, nil
}

// Next returns the first scheduled time after t, or the zero time if there is none.
func (s Schedule) Next(t time.Time) time.Time { return s.schedule.Next(t.UTC()) }

// History records previous attempts. A zero time means never.
type History struct {
	LastAttempt time.Time
	// Failed is set if the last attempt failed or its outcome is unknown.
	Failed bool
}

// Due returns the time of the next attempt; a past time means immediately. One attempt makes up for
// any number of missed ones. On-demand attempts count as scheduled ones.
func (s Schedule) Due(h History) time.Time {
	if h.LastAttempt.IsZero() {
		return time.Time{} // a cluster without a backup doesn't wait for one
	}
	due := s.Next(h.LastAttempt)
	if due.IsZero() {
		due = never
	}
	if retry := h.LastAttempt.Add(retryAfter); h.Failed && retry.Before(due) {
		due = retry
	}
	return due
}

// StaleAt returns when a successful backup becomes stale: after 2.5 intervals, halfway between the
// second and third scheduled times that follow it. The zero time means never.
func (s Schedule) StaleAt(success time.Time) time.Time {
	second := s.Next(s.Next(success))
	third := s.Next(second)
	if second.IsZero() || third.IsZero() {
		return time.Time{}
	}
	return second.Add(third.Sub(second) / 2)
}
