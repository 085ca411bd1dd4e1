package statuscmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

func TestWaitProgress_NoLimitHasNoDeadline(t *testing.T) {
	a := &cli.App{Verbose: true, Clock: clock.RealClock{}}
	require.Zero(t, startWaitProgress(a, NoLimit, nil).givesUp)
	require.NotZero(t, startWaitProgress(a, time.Hour, nil).givesUp)
}
