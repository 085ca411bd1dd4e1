package parallel

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMap_KeepsTheOrderAndTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		doubled, err := Map(t.Context(), 2, []int{3, 1, 2}, func(_ context.Context, n int) (int, error) {
			time.Sleep(time.Duration(n) * time.Second)
			return 2 * n, nil
		})
		require.NoError(t, err)
		require.Equal(t, []int{6, 2, 4}, doubled)
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestMap_PassesAFailureToTheCaller(t *testing.T) {
	run := func(fail func() error) error {
		_, err := Map(t.Context(), 2, []bool{false, true}, func(ctx context.Context, fails bool) (int, error) {
			if fails {
				return 0, fail()
			}
			<-ctx.Done()
			return 0, ctx.Err()
		})
		return err
	}
	require.ErrorIs(t, run(func() error { return io.EOF }), io.EOF)
	require.PanicsWithValue(t, "a bug", func() { _ = run(func() error { panic("a bug") }) })
}
