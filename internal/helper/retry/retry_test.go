package retry

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDo(t *testing.T) {
	busy := errors.New("busy")
	for name, c := range map[string]struct {
		attempts uint
		timeout  time.Duration
		third    error
		calls    int
		took     time.Duration
	}{
		"success":           {5, time.Hour, nil, 3, 3 * time.Second},
		"a permanent error": {3, time.Hour, io.EOF, 3, 3 * time.Second},
		"all attempts":      {5, time.Hour, busy, 5, 9 * time.Second},
		"no limit":          {0, time.Hour + time.Second, busy, 1202, time.Hour + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				start, calls := time.Now(), 0
				err := Do(ctx, c.attempts, Doubling(time.Second, 3*time.Second), func(err error) bool { return errors.Is(err, busy) }, func() error {
					calls++
					if calls < 3 {
						return busy
					}
					return c.third
				})
				require.Equal(t, c.third, err)
				require.Equal(t, c.calls, calls)
				require.Equal(t, c.took, time.Since(start))
			})
		})
	}
}
