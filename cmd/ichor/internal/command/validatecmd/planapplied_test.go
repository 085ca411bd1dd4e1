//go:build !unit

package validatecmd

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/soak"
)

func TestWhyUnfinished(t *testing.T) {
	t.Parallel()
	keys, err := soak.NewKeys()
	require.NoError(t, err)
	for situation, want := range map[soak.Situation]string{
		soak.Healthy:       `^$`,
		soak.RefusedCommit: `^$`,
		soak.Hold:          `is held, and waits for .*\(ChangePending\)`,
		soak.FailedUpgrade: `has failed`,
	} {
		synctest.Test(t, func(t *testing.T) {
			var why string
			require.NoError(t, soak.Reach(situation, keys, func(status *status.Status) { why = whyUnfinished(&status.Clusters[0]) }))
			require.Regexp(t, want, why)
		})
	}
}
