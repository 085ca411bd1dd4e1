package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestKubeProxy_KeptWhileARevertIsRefused(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.setSpec(withoutKubeProxy)
		s.awaitStatus("cp-3", "^RollingOut")
		s.setSpec(withKubeProxy + "  unknownField: true\n")
		s.sleep(30 * time.Minute)
		require.NotNil(s.t, s.state().Revision.Refused)
		require.Zero(s.t, s.addons().DeleteCalls)

		s.setSpec(withoutKubeProxy)
		s.awaitReady()
		require.Equal(s.t, 1, s.addons().DeleteCalls)
	}, startingWith(withKubeProxy))
}
