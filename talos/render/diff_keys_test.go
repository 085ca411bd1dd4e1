package render

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDiff_HidesRunningKeysThatMayBeValues(t *testing.T) {
	wanted := renderMachine(t, testCluster(), testMachine("cp-1"), Options{})
	active := patchedBy(t, wanted.Config, "machine: {env: {password:Canary1, PASSWORD: abc,Canary2}}\n")
	diff, err := Diff(active, wanted)
	require.NoError(t, err)
	require.Contains(t, diff, "PASSWORD: (hidden")
	require.NotContains(t, diff, "Canary")
}
