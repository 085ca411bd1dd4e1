package recovery

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

// refuseUncordon makes Kubernetes refuse to uncordon cp-2 so many times, or always if times is zero.
func refuseUncordon(t *testing.T, times int) *stage {
	s := working(t)
	withKubernetes(s)
	s.machines["cp-2"].Inject(model.Fault{Method: "Uncordon", Kind: model.Fail, Times: times, Text: "failed calling webhook"})
	return s
}

func TestUncordon_RefusalIsRetried(t *testing.T) {
	s := refuseUncordon(t, 5)
	m, _, err := s.run(0)
	require.NoError(t, err, s.said)
	require.False(t, s.machines["cp-2"].Node.Unschedulable)
	require.NotContains(t, strings.Join(m.Notes, "; "), "cordoned")
}

func TestUncordon_LastingRefusalDoesNotStopTheRestore(t *testing.T) {
	s := refuseUncordon(t, 0)
	m, _, err := s.run(0)
	require.NoError(t, err, s.said)
	require.Equal(t, PhaseDone, m.Phase)
	require.Contains(t, m.LeftCordons(), "cp-2")
	require.Contains(t, strings.Join(m.Notes, "; "), "cp-2 is still cordoned")
}

func TestUncordon_CancelNamesTheCordonThatStays(t *testing.T) {
	s := refuseUncordon(t, 0)
	m, err := cancelled(t, s, 2)
	require.NoError(t, err)
	require.Contains(t, strings.Join(m.Notes, "; "), "cp-2 is still cordoned")
}
