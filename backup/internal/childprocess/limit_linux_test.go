package childprocess

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

func TestAChildThatTakesMoreMemoryThanItMayBreaksDownAlone(t *testing.T) {
	tier.Integration(t)
	var failed *FailedError
	require.ErrorAs(t, Run(t.Context(), "deed", deed{"greedy"}, new(string)), &failed)
	require.ErrorContains(t, failed, "out of memory")
}
