package ui

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/reconcile/report/status"
)

// instant is a time formatted for display. The zero value means never.
type instant struct{ RFC3339, UTC, Age string }

func instantOf(at, now time.Time) instant {
	if at.IsZero() {
		return instant{}
	}
	at = at.UTC()
	return instant{RFC3339: at.Format(time.RFC3339), UTC: at.Format("2006-01-02 15:04:05 UTC"), Age: age(now.Sub(at))}
}

func parseInstant(text string, now time.Time) instant { return instantOf(status.ParseTime(text), now) }

func age(d time.Duration) string {
	if d.Abs() < 5*time.Second {
		return "just now"
	}
	if d < 0 {
		return "in " + duration.Age(-d)
	}
	return duration.Age(d) + " ago"
}

// clip shortens text to about limit bytes. Templates call it, so it runs after redaction and cannot
// cut a secret in half.
func clip(limit int, text string) string {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit] + "…"
}

// shorten is clip for a message, whose cause may be at its end. It drops whole words from the middle.
func shorten(limit int, text string) string {
	if len(text) <= limit {
		return text
	}
	head, tail := text[:limit/3], text[len(text)-limit*2/3:]
	if n := strings.LastIndexByte(head, ' '); n > 0 {
		head = head[:n]
	}
	if _, rest, found := strings.Cut(tail, " "); found {
		tail = rest
	}
	return strings.ToValidUTF8(head, "") + " … " + strings.ToValidUTF8(tail, "")
}

// abbreviate shortens a commit hash or digest.
func abbreviate(hash string) string { return fmt.Sprintf("%.12s", hash) }

var simpleCron = regexp.MustCompile(`^(\d+|\*/\d+) (\*|\d+|\*/\d+) \* \* \*$`)

// describeCron describes the common kinds of schedule, and returns "" for others.
func describeCron(schedule string) string {
	fields := simpleCron.FindStringSubmatch(schedule)
	if fields == nil {
		return ""
	}
	number := func(field string) (n int, step bool) {
		field, step = strings.CutPrefix(field, "*/")
		n, _ = strconv.Atoi(field)
		return n, step
	}
	minute, minuteStep := number(fields[1])
	hour, hourStep := number(fields[2])
	switch everyHour := fields[2] == "*"; {
	case minuteStep && everyHour && minute > 1 && 60%minute == 0:
		return fmt.Sprintf("Every %d minutes", minute)
	case minuteStep:
	case everyHour:
		return fmt.Sprintf("Hourly at :%02d", minute)
	case !hourStep:
		return fmt.Sprintf("Daily at %02d:%02d UTC", hour, minute)
	case hour > 1 && 24%hour == 0:
		return fmt.Sprintf("Every %d hours", hour)
	}
	return ""
}
