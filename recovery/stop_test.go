package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
)

// interruptedMarker stops its process during a write. Like the S3 client, it honours cancellation.
type interruptedMarker struct {
	mortalMarker
	left *int
	stop context.CancelFunc
}

func (m interruptedMarker) Swap(ctx context.Context, content json.RawMessage) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := m.mortalMarker.Swap(ctx, content)
	if *m.left--; *m.left == 0 {
		m.stop()
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", objectstore.ErrUnacknowledged, ctx.Err())
	}
	return err
}

func TestRestore_StoppedAtEveryWrite(t *testing.T) {
	withdrawn := 0
	for write := 1; ; write++ {
		s, left := newStage(t, lost(), "cp-3"), write
		r, _, alive := s.process(0)
		ctx, stop := context.WithCancel(alive)
		r.Marker = interruptedMarker{r.Marker.(mortalMarker), &left, stop}
		if s.begin(ctx, r) == nil {
			_, _ = r.Go(ctx) // The marker shows how it ended.
		}
		stop()
		if left > 0 {
			break
		}
		m, err := s.read()
		require.NoError(t, err)
		for _, intent := range m.Intents {
			require.NotEmpty(t, intent.Outcome, "write %d: %s on %s", write, intent.Action, intent.Machine)
			if intent.Message == "not sent: the process is stopping" {
				withdrawn++
			}
		}
		m, _, err = s.run(0)
		require.NoError(t, err, s.said)
		s.requireWhole(m)
		require.Equal(t, 1, s.count("recover"), s.accepted)
		require.Equal(t, 1, s.count("reset"), s.accepted)
	}
	require.GreaterOrEqual(t, withdrawn, 4)
}
