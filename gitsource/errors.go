package gitsource

import (
	"fmt"
)

// Reason classifies a failure for a status condition.
type Reason string

// The reasons of an Error.
const (
	ReasonUnreachable  Reason = "GitUnreachable"    // no connection, or no answer in time
	ReasonUnauthorized Reason = "GitUnauthorized"   // the server refuses the credentials
	ReasonUntrusted    Reason = "GitUntrusted"      // untrusted SSH host key or TLS certificate
	ReasonNotFound     Reason = "GitNotFound"       // no Git repository at the URL
	ReasonEmpty        Reason = "GitEmpty"          // a repository without a commit
	ReasonBranch       Reason = "GitBranchNotFound" // no such branch
	ReasonPath         Reason = "GitPathNotFound"   // no such directory in the revision
	ReasonTree         Reason = "GitTreeRefused"    // unsafe file names or too many files
	ReasonTooBig       Reason = "GitTooBig"         // a fetch exceeds MaxPack
	ReasonCache        Reason = "GitCache"          // the cache is inaccessible or full
	ReasonCredentials  Reason = "GitCredentials"    // unusable token, key, known hosts or CA file
	ReasonServer       Reason = "GitServer"         // server or protocol error
)

// Error is a failure of Poll. Its message suggests a fix and contains no secrets.
type Error struct {
	Reason Reason
	// Message describes the failure.
	Message string
	cause   error
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the cause. Its text is not redacted and must not be printed.
func (e *Error) Unwrap() error { return e.cause }

// RewoundError reports a branch tip that does not descend from the last commit seen: the branch was
// force-pushed, or the URL now serves a different repository.
type RewoundError struct {
	Branch string
	// Seen is the last commit that was seen, Tip what the branch points to now.
	Seen, Tip string
	// spent is set when one rewind was let pass already.
	spent bool
}

func (e *RewoundError) Error() string {
	way := "or restart with --allow-rewind to accept the new tip"
	if e.spent {
		way = "or restart with --allow-rewind again (it accepts one force-push per start, and has already done so)"
	}
	return fmt.Sprintf("branch %s was force-pushed: its tip %.12s does not descend from the previously seen %.12s; "+
		"push a commit that descends from %.12s, %s", e.Branch, e.Tip, e.Seen, e.Seen, way)
}
