// Package plural formats counts and lists for messages.
package plural

import (
	"fmt"
	"strings"
)

// Of returns n followed by one if n is 1, and by many otherwise.
func Of(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// Count is [Of] for a noun whose plural adds an s.
func Count(n int, noun string) string { return Of(n, noun, noun+"s") }

// List joins up to limit names with commas and counts the rest: "a, b and 3 more".
func List(names []string, limit int) string {
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

// Join joins names with commas and puts the conjunction before the last: "a, b or c".
func Join(names []string, conjunction string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " " + conjunction + " " + names[last]
}

// Clauses is List for items that may contain commas.
func Clauses(items []string, most int) string {
	text := strings.Join(items[:min(len(items), most)], "; ")
	if len(items) > most {
		text += fmt.Sprintf("; and %d more", len(items)-most)
	}
	return text
}
