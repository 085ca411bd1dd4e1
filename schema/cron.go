package schema

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

var cronMacros = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
	"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

func expandMacro(text string) string { return cmp.Or(cronMacros[text], text) }

// ParseCron parses five cron fields in UTC, or a macro such as @daily. Sunday is 0 or 7. It
// rejects @every and time zones.
func ParseCron(text string) (cron.Schedule, error) {
	if text = expandMacro(text); strings.ContainsAny(text, "=@") {
		return nil, errors.New("unknown macro or unsupported time zone")
	}
	if fields := strings.Fields(text); len(fields) == 5 {
		days := strings.Split(fields[4], ",")
		for i := range days {
			days[i] = sundayAsZero(days[i])
		}
		text = strings.Join(append(fields[:4], strings.Join(days, ",")), " ")
	}
	schedule, err := cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow).Parse("TZ=UTC " + text)
	if err != nil {
		return nil, errors.New(strings.TrimSuffix(err.Error(), ": "+text))
	}
	return schedule, nil
}

var (
	weekdays    = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	untilSunday = regexp.MustCompile(`^([0-7]|` + strings.Join(weekdays, "|") + `)-(7|sun)(?:/([1-7]))?$`)
)

// sundayAsZero rewrites a weekday range that ends on Sunday, because the parser knows only 0 to 6.
func sundayAsZero(item string) string {
	if item == "7" {
		return "0"
	}
	match := untilSunday.FindStringSubmatch(strings.ToLower(item))
	if match == nil {
		return item
	}
	first, err := strconv.Atoi(match[1])
	if err != nil {
		first = slices.Index(weekdays, match[1])
	}
	if first == 0 && match[2] == "sun" {
		return item // one day, not the whole week
	}
	step, _ := strconv.Atoi(match[3])
	var days []string
	for day := first; day <= 7; day += max(step, 1) {
		days = append(days, strconv.Itoa(day%7))
	}
	return strings.Join(days, ",")
}

// cronFires refuses a schedule that doesn't parse or that no day ever meets.
func cronFires(s string) error {
	schedule, err := ParseCron(s)
	if err != nil {
		return fmt.Errorf("cannot parse it: %w", err)
	}
	if schedule.Next(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return fmt.Errorf("it never matches a date")
	}
	return nil
}
