package statefile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

func TestDecodeState_DropsStorageUngated(t *testing.T) {
	const content = `{"schemaVersion":1,"machines":{"cp-1":{"conditions":[{"type":"StorageUngated","status":true},{"type":"StaleNode","status":true}]}}}`
	sealer, err := NewSealer("example-cluster-id", "example-secretbox-secret", "")
	require.NoError(t, err)
	stored, err := EncodeRecord(sealer, "prod/state.json", 7, objectstore.NewNonce(), []byte(content))
	require.NoError(t, err)
	_, state, err := decodeState(sealer, "prod/state.json", stored)
	require.NoError(t, err)
	require.Equal(t, []clusterstate.Condition{{Type: "StaleNode", Status: true}}, state.Machines["cp-1"].Conditions)
}
