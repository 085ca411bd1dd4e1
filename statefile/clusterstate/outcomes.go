package clusterstate

import "strings"

// These prefixes are part of the stored format. They cannot become fields, because released agents
// reject fields that they do not know.
const (
	withdrawnPrefix = "not sent: "
	storedPrefix    = "stored "
)

// WithdrawnMessage returns the Message of an intent whose call was not sent.
func WithdrawnMessage(why string) string { return withdrawnPrefix + why }

// Withdrawn reports whether the intent's writer recorded that it did not send the call.
func (i Intent) Withdrawn() bool { return strings.HasPrefix(i.Message, withdrawnPrefix) }

// StoredOutcome returns the Outcome of a backup request that stored a snapshot.
func StoredOutcome(snapshot string) string { return storedPrefix + snapshot }

// Stored reports whether the request ended with a stored snapshot.
func (r BackupRequest) Stored() bool { return strings.HasPrefix(r.Outcome, storedPrefix) }
