package submit

import (
	"slices"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// ignoredDelivery returns why the agent would not see an operation at a destination, or "". It
// would run unexpectedly later, once someone has repaired the branch.
func ignoredDelivery(state *statefile.State, destination Destination) string {
	if state == nil || state.Revision.Refused == nil || !slices.Contains(state.Revision.Refused.Findings, reconcile.ForcePushed) {
		return ""
	}
	const why = "the agent ignores the branch, because it was force-pushed (RevisionRewound)"
	switch {
	case state.Revision.Observed == state.Revision.Refused.Commit: // The agent has no earlier revision to work from.
		return why + ", and runs no operation without its applied revision; restore the history, or start the agent once with --allow-rewind"
	case destination != Inbox:
		return why + "; run this command with --via-state to deliver the operation through the state"
	}
	return ""
}
