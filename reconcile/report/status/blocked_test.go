package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/readout"
)

func TestBlock_ForgetsWhatAnEarlierAgentHasSeen(t *testing.T) {
	start := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	c := ClusterStatus{Name: "prod", Ready: true, Reason: "Ready", since: start.Add(-time.Hour), Machines: []MachineStatus{{Name: "cp-1", Healthy: true}}}
	c.Block(readout.Shown{Reason: "WrongIdentity", Since: start})
	require.Equal(t, "Unknown", c.Health.Status)
	require.False(t, c.Machines[0].Healthy)
	require.Equal(t, OptionalTime(start), c.Fault().Since)
}

func TestVerdict_IsPendingUntilTheAgentHasAPushedCommit(t *testing.T) {
	c := ClusterStatus{Ready: true, Checkout: &CheckoutStatus{Unpushed: true}}
	require.Equal(t, VerdictOK, c.verdict().Status)
	c.Checkout = &CheckoutStatus{Due: true}
	require.Equal(t, VerdictPending, c.verdict().Status)
}
