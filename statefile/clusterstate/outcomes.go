package clusterstate

import "strings"

// These prefixes are part of the stored format. They cannot become fields, because released agents
// reject fields that they do not know.
const (
	storedPrefix = "stored "
)

// StoredOutcome returns the Outcome of a backup request that stored a snapshot.
func StoredOutcome(snapshot string) string { return storedPrefix + snapshot }

// Stored reports whether the request ended with a stored snapshot.
func (r BackupRequest) Stored() bool { return strings.HasPrefix(r.Outcome, storedPrefix) }
