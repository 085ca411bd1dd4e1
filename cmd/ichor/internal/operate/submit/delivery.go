package submit

import (
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// ignoredDelivery returns why the agent would not see an operation at a destination, or "". It
// would run unexpectedly later, once someone has repaired the branch or the agent's access.
func ignoredDelivery(state *clusterstate.State, destination Destination) string {
	if state == nil {
		return ""
	}
	const (
		rewound  = "the agent ignores the branch, because it was force-pushed (RevisionRewound)"
		viaState = "; run this command with --via-state to deliver the operation through the state"
	)
	r := state.Revision
	forcePushed := r.Refused != nil && r.Refused.Rewound
	switch {
	case forcePushed && r.Observed == r.Refused.Commit: // The agent has no earlier revision to work from.
		return rewound + ", and runs no operation without its applied revision; restore the history, or start the agent once with --allow-rewind"
	case destination == Inbox:
		return ""
	case forcePushed:
		return rewound + viaState
	case r.Problem != diag.None:
		return fmt.Sprintf("the agent cannot read the repository (%s)%s", display.Text(r.Problem), viaState)
	}
	return ""
}
