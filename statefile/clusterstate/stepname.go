package clusterstate

// Stored names are part of the state format and of JSON output, so they cannot change.
var shownSteps = map[string]string{
	"evacuate":        "drain",
	"lift the cordon": "uncordon",
	"held up":         "blocked",
	"looking":         "observing",
}

// StepName returns the name of a stored step for use in messages and tables.
func StepName(stored string) string {
	if name, ok := shownSteps[stored]; ok {
		return name
	}
	return stored
}
