package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRunOp_BlockedAfterForcePush(t *testing.T) {
	b := newOpBench(t)
	b.change(func(s *clusterstate.State) {
		s.Revision = clusterstate.RevisionState{Observed: "0ld", Refused: &clusterstate.RefusedRevision{Commit: "f0rced", Rewound: true}}
	})
	tip := b.server.Tip("main")
	reboot := b.withState("run-op", "node", "reboot", "w-1", "--yes", "--key", b.key)
	code, out, _ := b.run(reboot...)
	require.Equal(t, cli.ExitNo, code)
	require.Contains(t, out, "run this command with --via-state")
	require.Equal(t, tip, b.server.Tip("main"))
	code, _, errText := b.run(append(reboot, "--via-state")...)
	require.Zero(t, code, errText)

	// An agent that lost the applied revision reads no inbox either.
	b.change(func(s *clusterstate.State) { s.Revision.Observed = "f0rced" })
	code, out, _ = b.run(append(reboot, "--via-state")...)
	require.Equal(t, cli.ExitNo, code)
	require.Contains(t, out, "--allow-rewind")
}
