package crashmatrix

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

func TestProcess_HasNoEffectAfterDeath(t *testing.T) {
	p, sent := NewProcess(func(point string) bool { return point == "after Bootstrap" }), 0
	for _, call := range []string{"Bootstrap", "Reset"} {
		require.ErrorIs(t, p.Around(call, func() error { sent++; return nil }), model.ErrKilled)
	}
	require.Equal(t, 1, sent)
	require.Equal(t, "after Bootstrap", p.DiedAt())
}
