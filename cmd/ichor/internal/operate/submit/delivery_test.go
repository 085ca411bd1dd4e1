package submit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestIgnoredDelivery_GitUnreadable(t *testing.T) {
	state := &clusterstate.State{}
	state.Revision.Observed, state.Revision.Applied = "a", "a"
	require.Empty(t, ignoredDelivery(state, Git))

	state.Revision.Problem = diag.New("authentication failed")
	for _, destination := range []Destination{Git, Checkout} {
		require.Regexp(t, `cannot read the repository \(authentication failed\).*--via-state`, ignoredDelivery(state, destination))
	}
	require.Empty(t, ignoredDelivery(state, Inbox))

	// A force push is a Git problem too, and keeps its own message.
	state.Revision.Refused = &clusterstate.RefusedRevision{Commit: "b", Rewound: true}
	require.Regexp(t, "force-pushed.*--via-state", ignoredDelivery(state, Git))
	require.Empty(t, ignoredDelivery(state, Inbox))
}
