package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

// With waves of two, w-1 goes alone, and w-2 is slow beside w-3.
func TestWaves_RefillFreeSlots(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges {
		if change.call != "reboot" && change.call != "install" {
			continue
		}
		for name, gated := range map[string]bool{"without gates": false, "with a gate": true} {
			t.Run(change.name+" "+name, func(t *testing.T) {
				play(t, 1, 5, func(s *scenario) {
					s.locked(func() { s.machine("w-2").Delays["away"] = 9 * time.Minute })
					boot := s.machine("w-2").Boot
					change.commit(s)
					s.await("w-2 to boot", func(*clusterstate.State) bool { return s.machine("w-2").Boot > boot })
					require.Equal(s.t, !gated, slices.Contains(s.calls("reboot"), "w-5"))
					s.awaitUpgraded()
				}, inWavesOf(2), func(s *scenario) {
					if gated {
						withOpenGate(s)
					}
				})
			})
		}
	}
}

// withOpenGate declares a gate that always passes, so that each wave ends before the next starts.
func withOpenGate(s *scenario) {
	s.cluster.addRollout(strings.Replace(databaseGate, "timeout:", "for: 1s, timeout:", 1))
	s.setDatabase("ready: true")
}
