package revisions

import (
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate"
)

// Four control planes are approved and count is 3. Deleting cp-4 is valid only if cp-1 stays.
func TestSelect_CancelledRemovalKeepsItsMachine(t *testing.T) {
	const header = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosOperation
metadata:
  name: %s
spec:
  clusterRef:
    name: prod
    id: "1f3a9c0d2b4e6f70"
  createdAt: 2026-11-30T10:00:00Z
  expiresAt: 2026-11-30T22:00:00Z
`
	removal := fmt.Appendf(nil, header+"  kind: node\n  node:\n    machineRef:\n      name: cp-1\n      uuid: 4c4c4544-0039-4a10-8033-000000000001\n    action: remove\n    confirm: cp-1\n", "remove")
	digest := operation.Digest(removal)
	engine, err := validate.New()
	require.NoError(t, err)
	for name, test := range map[string]struct {
		cancels string
		stored  clusterstate.OperationState
		refused bool
	}{
		"pending":                     {stored: clusterstate.OperationState{Phase: clusterstate.OperationPending}, refused: true},
		"cancelled in Git":            {cancels: digest},
		"a cancel of another file":    {cancels: operation.Digest(nil), refused: true},
		"cancelled through the inbox": {stored: clusterstate.OperationState{Phase: clusterstate.OperationCancelled}},
		"refused":                     {stored: clusterstate.OperationState{Phase: clusterstate.OperationRefused}},
		"cancelled after it left":     {stored: clusterstate.OperationState{Phase: clusterstate.OperationCancelled, Left: true}, refused: true},
	} {
		files := approvals{count: map[string]int{"prod": 3, "test": 1},
			machines: map[string]map[string]bool{"prod": {"cp-1": true, "cp-2": true, "cp-3": true, "cp-4": true}}}.files()
		files["operations/remove.yaml"] = &fstest.MapFile{Data: removal}
		if test.cancels != "" {
			files["operations/cancel.yaml"] = &fstest.MapFile{Data: fmt.Appendf(nil, header+"  kind: cancel\n  cancel:\n    operation: remove\n    digest: %s\n", "cancel", test.cancels)}
		}
		source := &branch{}
		on := Position{Applied: source.Push(files)}
		if op := test.stored; op.Phase != "" {
			op.Kind, op.Action, op.Digest = "node", "remove", digest
			on.Evidence = EvidenceOf(&clusterstate.State{}, &clusterstate.State{Operations: []*clusterstate.OperationState{&op}})
		}
		delete(files, "clusters/prod/cp-4.yaml")
		source.Push(files)
		got, err := New(Config{Source: source, Validator: engine}).Select(t.Context(), "prod", on, source.revisions()[1], Selection{})
		require.NoError(t, err)
		require.Empty(t, got.Good.Problems)
		require.Equal(t, test.refused, len(got.Refused) > 0, "%s: %v", name, got.Refused)
	}
}
