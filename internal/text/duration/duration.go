// Package duration parses and prints durations.
package duration

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	hoursIn  = map[byte]float64{'d': 24, 'w': 7 * 24}
	longPart = regexp.MustCompile(`[0-9.]+[dw]`)
	zeroEnd  = strings.NewReplacer("h0m0s", "h", "m0s", "m")
)

// Parse reads a duration as Go writes it, and also days of 24 hours and weeks. An error completes
// "<field> is <value>; ".
func Parse(text string) (time.Duration, error) {
	parsed, err := time.ParseDuration(longPart.ReplaceAllStringFunc(text, func(part string) string {
		count, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		return strconv.FormatFloat(count*hoursIn[part[len(part)-1]], 'f', -1, 64) + "h"
	}))
	if err != nil {
		return 0, errors.New("it must be a duration with a unit (s, m, h, d or w), such as 90s, 1h30m or 3d")
	}
	return parsed, nil
}

// Format prints a setting or a limit exactly, without trailing zero units: 10m instead of 10m0s.
func Format(d time.Duration) string { return zeroEnd.Replace(d.String()) }

// Age prints elapsed time, rounded down to at most two units. A negative age is 0s.
func Age(d time.Duration) string {
	hours, minutes := int(d.Hours()), int(d.Minutes())
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(max(d, 0).Seconds()))
	case hours < 1:
		return fmt.Sprintf("%dm", minutes)
	case hours < 48:
		return fmt.Sprintf("%dh%02dm", hours, minutes%60)
	}
	return fmt.Sprintf("%dd%dh", hours/24, hours%24)
}
