package main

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
	require.Same(t, err, interruption(ctx, err))
	cancel()
	require.Same(t, errNo, interruption(ctx, errNo))

	var out strings.Builder
	a := &app{terminal: &terminal{err: &out}}
	require.Equal(t, exitCannot, a.fail(interruption(ctx, err)))
	require.Equal(t, "ichor: reading the state: interrupted\n  → try again\n", out.String())
}
