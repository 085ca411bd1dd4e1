package schema

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/duration"
)

// Duration is a time.Duration written as Go writes it ("10m", "4h"), or in days and weeks ("3d").
type Duration time.Duration

// UnmarshalJSON reads a duration string; a bare number is refused because its unit would be a
// guess.
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return fmt.Errorf("a duration must be a string with a unit, such as \"10m\"")
	}
	parsed, err := duration.Parse(text)
	if err != nil {
		return fmt.Errorf("%q is not a duration, such as \"10m\" or \"4h\"", text)
	}
	*d = Duration(parsed)
	return nil
}

// MarshalJSON writes the duration as a string.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(d).String()) }

// IntOrPercent is a count ("2", 2) or a percentage ("25%").
type IntOrPercent string

// UnmarshalJSON reads a number or a string.
func (v *IntOrPercent) UnmarshalJSON(data []byte) error {
	var number int
	if err := json.Unmarshal(data, &number); err == nil {
		*v = IntOrPercent(strconv.Itoa(number))
		return nil
	}
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return fmt.Errorf("expected a number or a percentage, such as 1 or \"25%%\"")
	}
	*v = IntOrPercent(text)
	return nil
}

// Of resolves v against total. Percentages are rounded down to a minimum of 1, and an empty v is 1.
func (v IntOrPercent) Of(total int) (int, error) {
	text := strings.TrimSpace(string(v))
	if text == "" {
		return 1, nil
	}
	share, isShare := strings.CutSuffix(text, "%")
	number, err := strconv.Atoi(share)
	if err != nil || number < 1 {
		return 0, fmt.Errorf("%q is not a positive number or percentage", text)
	}
	if !isShare {
		return number, nil
	}
	return max(1, total*min(number, 100)/100), nil
}

// parseTime reads a time with its zone. What stands in Git is read by people in other zones.
func parseTime(text string) (time.Time, error) {
	read, err := time.Parse(time.RFC3339, text)
	switch parts := timeParts.FindStringSubmatch(text); {
	case err == nil:
		return read, nil
	case parts == nil:
	case parts[1] == "":
		return time.Time{}, fmt.Errorf("it must be a time with a zone, not only a date; midnight in UTC is %sT00:00:00Z", text)
	case parts[3] == "":
		return time.Time{}, fmt.Errorf("it must be a time with a zone; add Z for UTC, or an offset such as +01:00")
	case parts[2] == "":
		return time.Time{}, fmt.Errorf("it must have seconds, as in 2026-11-29T10:00:00Z")
	default:
		return time.Time{}, fmt.Errorf("no such day, time or zone exists")
	}
	return time.Time{}, fmt.Errorf("it must be a time with a zone, such as 2026-11-29T10:00:00Z")
}

// timeParts matches a date, with groups for the time of day, its seconds and the zone.
var timeParts = regexp.MustCompile(`^\d{4}-\d\d-\d\d(T\d\d:\d\d)?(:\d\d(?:[.,]\d+)?)?(Z|[-+]\d\d:\d\d)?$`)

// completeTime returns a time as people and `date --rfc-3339` write it in the form of RFC 3339.
func completeTime(text string) string {
	text = strings.Replace(text, " ", "T", 1)
	if parts := timeParts.FindStringSubmatch(text); parts != nil && parts[1] != "" && parts[2] == "" {
		return strings.TrimSuffix(text, parts[3]) + ":00" + parts[3]
	}
	return text
}

// longest is the longest duration that a field may hold: what is meant for longer is meant for ever.
const longest = 366 * 24 * time.Hour

func parseDuration(n *yaml.Node) (Duration, error) {
	read, err := duration.Parse(n.Value)
	switch {
	case err != nil:
		return 0, err
	case n.ShortTag() != "!!str":
		return 0, fmt.Errorf("it must be a duration with a unit, such as 10m or 4h")
	case read <= 0:
		return 0, fmt.Errorf("it must be greater than zero")
	case read > longest:
		return 0, fmt.Errorf("it must be at most a year")
	}
	return Duration(read), nil
}

func parseIntOrPercent(n *yaml.Node) (IntOrPercent, error) {
	if tag := n.ShortTag(); tag != "!!int" && tag != "!!str" {
		return "", fmt.Errorf("it must be a number or a percentage, such as 1 or \"25%%\"")
	}
	share, isShare := strings.CutSuffix(n.Value, "%")
	number, err := strconv.Atoi(share)
	if err != nil || strconv.Itoa(number) != share || number < 1 || isShare && number > 100 {
		return "", fmt.Errorf("it must be 1 or more, or between 1%% and 100%%")
	}
	return IntOrPercent(n.Value), nil
}
