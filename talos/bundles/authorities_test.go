package bundles

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
)

func TestOf(t *testing.T) {
	bundle := fleettest.Bundle()
	all := Authorities(bundle)
	require.Len(t, all, 4)
	for name, fingerprint := range bundle.CAs() {
		require.Equal(t, fingerprint, all[name].SHA256, name)
		require.WithinDuration(t, time.Now(), all[name].NotBefore, time.Hour, name)
		require.Equal(t, 87600*time.Hour, all[name].NotAfter.Sub(all[name].NotBefore), name)
	}
}
