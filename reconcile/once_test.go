package reconcile

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestAgentsThatMakeOnePassEachBringAClusterUp: each is another writer, and finds the call that the one before it began.
func TestAgentsThatMakeOnePassEachBringAClusterUp(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		ctx, cancel := context.WithTimeout(context.Background(), l.limit)
		defer cancel()
		var report Report
		for n := 0; ctx.Err() == nil && !allReady(report); n++ {
			config := l.config(fmt.Sprintf("agent-%d", n))
			config.Timing.WriterQuiet = 3 * time.Second // longer than a pass, so that waiting is what it takes
			var err error
			report, err = New(config).Once(ctx)
			require.NoError(t, err)
			time.Sleep(10 * l.poll)
		}
		require.True(t, allReady(report), "%v", report.Problems())
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
	})
}
