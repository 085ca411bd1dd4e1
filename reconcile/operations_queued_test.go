package reconcile

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
)

func TestReport_ListsAnOperationThatAClockSkewKeepsOut(t *testing.T) {
	f := newRestingFleet(t)
	w := f.worker()
	w.operations.skew = func() time.Duration { return time.Hour }
	file := fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosOperation
metadata:
  name: reboot
spec:
  clusterRef:
    name: c-0
    id: "%s"
  kind: node
  createdAt: 2026-11-30T12:00:00Z
  expiresAt: 2026-11-30T18:00:00Z
  node:
    machineRef:
      name: w-3
      uuid: "4c4c4544-0039-3510-8052-b4c04f4e0001"
    action: reboot
`, w.report().State.Cluster.ID)
	require.NoError(t, statefile.PutInbox(t.Context(), f.store, "c-0", "reboot", []byte(file), []byte("signature")))
	f.clock.Step(time.Minute)
	f.passes(t.Context())

	require.Empty(t, w.report().State.Operations)
	listed := w.report().Status(f.clock.Now()).Operations
	require.Len(t, listed, 1)
	require.Equal(t, "Pending", listed[0].Phase)
	require.Contains(t, listed[0].Message, "ClockSkew: the local clock is about 1h0m0s ahead")
}
