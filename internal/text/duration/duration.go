// Package duration parses durations as Go writes them, and also days and weeks.
package duration

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	longUnits = map[byte]time.Duration{'d': 24 * time.Hour, 'w': 7 * 24 * time.Hour}
	longPart  = regexp.MustCompile(`[0-9.]+[dw]`)
	number    = regexp.MustCompile(`^[-+]?[0-9.]+$`)
	anyUnits  = regexp.MustCompile(`^[-+]?([0-9]+(\.[0-9]+)? *\pL+ *)+$`)
	ourUnits  = regexp.MustCompile(`^[-+]?([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h|d|w))+$`)
)

// Parse reads a duration. A day has 24 hours. An error completes "<field> is <value>; ".
func Parse(text string) (time.Duration, error) {
	inHours := longPart.ReplaceAllStringFunc(text, func(part string) string {
		count, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil || math.IsInf(count, 0) {
			return part
		}
		return strconv.FormatFloat(count*longUnits[part[len(part)-1]].Hours(), 'f', -1, 64) + "h"
	})
	parsed, err := time.ParseDuration(inHours)
	switch {
	case err == nil:
		return parsed, nil
	case number.MatchString(text):
		return 0, errors.New("it must be a duration with a unit, such as 10m or 4h")
	case ourUnits.MatchString(text):
		return 0, errors.New("it is too long")
	case ourUnits.MatchString(strings.ReplaceAll(text, " ", "")):
		return 0, errors.New("it must have no spaces, as in 1h30m")
	case anyUnits.MatchString(text):
		return 0, errors.New("its units must be s, m, h, d or w, as in 90s, 1h30m or 3d")
	}
	return 0, errors.New("it must be a duration, such as 10m, 4h or 3d")
}
