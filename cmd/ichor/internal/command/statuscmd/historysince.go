package statuscmd

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const calendarDay = 24 * time.Hour

// sinceCount matches "2d", and Git's "2 days ago" and "2.days".
var sinceCount = regexp.MustCompile(`^(\d{1,4})[ .]?(d|w|(?:minute|hour|day|week)s?)(?:[ .]ago)?$`)

// parseSince returns the time that a value of --since stands for, or the zero time for "". Days start at
// midnight in UTC, as in the history's times.
func parseSince(value string, now time.Time) (time.Time, error) {
	if value == "" {
		return time.Time{}, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly, time.DateTime, "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if at, err := time.Parse(layout, value); err == nil {
			return at, nil
		}
	}
	text := strings.ToLower(value)
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age), nil
	}
	if parts := sinceCount.FindStringSubmatch(text); parts != nil {
		count, _ := strconv.Atoi(parts[1]) // It has at most four digits.
		unit := map[byte]time.Duration{'m': time.Minute, 'h': time.Hour, 'd': calendarDay, 'w': 7 * calendarDay}[parts[2][0]]
		return now.Add(-time.Duration(count) * unit), nil
	}
	today := now.UTC().Truncate(calendarDay)
	switch text {
	case "today":
		return today, nil
	case "yesterday":
		return today.AddDate(0, 0, -1), nil
	}
	for ago := range 7 {
		day := today.AddDate(0, 0, -ago)
		if strings.EqualFold(text, day.Weekday().String()) {
			return day, nil
		}
	}
	return time.Time{}, fmt.Errorf("--since: %q is neither a duration, such as 36h or 2d, nor a day, such as tuesday or 2026-11-29", value)
}
