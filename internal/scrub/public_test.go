package scrub

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScrubber_LeavesAPublicName(t *testing.T) {
	s := New("worker-01", "worker-01-password")
	s.AddPublic("worker-01")
	require.Equal(t, "reboot worker-01 with (hidden), worker-01", s.String("reboot worker-01 with worker-01-password, worker-01"))
}
