package soak

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChooseSeeds(t *testing.T) {
	t.Parallel()
	bySeed := map[uint64]cases{
		1: casesOf(&Result{Calls: map[string]int{"reboot": 9, "install": 1}}),
		2: casesOf(&Result{Calls: map[string]int{"reboot": 1}}),
		3: casesOf(&Result{Checked: map[string]int{"held rollout": 1}}),
	}
	require.Equal(t, []uint64{3}, chooseSeeds(bySeed, 1))
	require.Equal(t, []uint64{3, 1}, chooseSeeds(bySeed, 3), "seed 2 adds nothing")
}
