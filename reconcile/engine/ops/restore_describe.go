package ops

import "ichor.maesh.dev/internal/text/plural"

// LocalDataLossAccepted is the acknowledgement required if control planes are schedulable.
const LocalDataLossAccepted = "accepted"

// SomeOf joins names, truncating a long list.
func SomeOf(names []string) string {
	return plural.List(names, 20)
}

func IsOrAre(n int, what string) string {
	return plural.Of(n, what+" is", what+"s are")
}
