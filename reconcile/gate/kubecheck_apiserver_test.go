//go:build !unit

package gate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/kube/harness"
)

func TestRun_RemovedAPIIsNotServed(t *testing.T) {
	client := harness.Standalone(t, "127.0.76.41")
	require.NoError(t, checkRemovedAPIs(t.Context(), client.RESTConfig(), "v1.36.2", "v1.37.0"))
}
