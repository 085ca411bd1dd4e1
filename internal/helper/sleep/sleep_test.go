package sleep

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"
)

func TestFor(t *testing.T) {
	require.NoError(t, For(t.Context(), clock.RealClock{}, time.Nanosecond))

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	fake := clocktesting.NewFakeClock(time.Now())
	require.ErrorIs(t, For(ctx, fake, time.Hour), context.Canceled)
	require.False(t, fake.HasWaiters(), "the timer is stopped")
}
