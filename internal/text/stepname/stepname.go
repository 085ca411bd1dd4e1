// Package stepname gives the steps of an operation the names that the documentation uses.
package stepname

// Stored names are part of the state format and of JSON output, so they cannot change.
var shown = map[string]string{
	"evacuate":        "drain",
	"lift the cordon": "uncordon",
	"held up":         "blocked",
	"looking":         "observing",
}

// Text returns the name of a stored step for use in messages and tables.
func Text(stored string) string {
	if name, ok := shown[stored]; ok {
		return name
	}
	return stored
}
