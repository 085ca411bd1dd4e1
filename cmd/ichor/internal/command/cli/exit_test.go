package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
)

func TestInterruption(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	err := failure.New(fmt.Errorf("reading the state: %w", context.Canceled), "try again")
	require.Same(t, err, Interruption(ctx, err))
	cancel()
	require.Same(t, ErrNo, Interruption(ctx, ErrNo))

	var out strings.Builder
	a := &App{Terminal: &Terminal{Err: &out}}
	require.Equal(t, ExitCannot, a.Fail(Interruption(ctx, err)))
	require.Equal(t, "ichor: reading the state: interrupted\n  → try again\n", out.String())
}
