package soak

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/crashmatrix"
	"ichor.maesh.dev/statefile"
)

// The agent dies after each state write and call, from the end of the first worker on.
func TestWaves_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, change := range waveChanges {
		t.Run(change.name, func(t *testing.T) {
			t.Parallel()
			count, stride := crashmatrix.Of(t, "a wave of workers, "+change.name, crashmatrix.Modelled), 3
			if crashmatrix.Full() {
				stride = 1
			}
			for n, killed := 1, true; killed; n += stride {
				killed = false
				t.Run(fmt.Sprint(n), func(t *testing.T) {
					play(t, 1, 3, func(s *scenario) {
						killed = killInWave(s, change, n)
						require.True(s.t, killed || n > 4, "the crash points were not reached")
						if len(s.state().Operations) > 0 {
							count.NeededSignature()
						}
					}, inWavesOf(2))
				})
				if killed {
					count.Found(stride)
					count.Killed(1, 1)
				}
			}
		})
	}
}

// unsent matches the stops after a call that may or may not have been sent.
var unsent = regexp.MustCompile(`node (upgrade|reboot) w-\d( --boot-entry-checked)?`)

func killInWave(s *scenario, change waveChange, point int) (killed bool) {
	first := s.hosts[0].process
	s.locked(func() {
		s.w.onWrite = func(state *statefile.State) {
			if len(state.Proved) > 0 {
				s.w.onWrite = nil
				killAtEffect(first, point)
			}
		}
	})
	change.commit(s)
	machines := []string{"cp-1", "w-1", "w-2", "w-3"}
	reboots := slices.Clone(machines)
	for retries := 0; ; retries++ {
		var remedy string
		s.await("the end or a stop", func(state *statefile.State) bool {
			remedy = ""
			for _, m := range state.Machines {
				if state.Lock == nil && slices.Contains([]string{"UpgradeStopped", "RolloutStopped", "RolledBack"}, m.Ready.Reason) {
					remedy = max(remedy, unsent.FindString(m.Ready.Message))
				}
			}
			return remedy != "" || len(s.unsettledCluster(s.cluster)) == 0
		})
		if remedy == "" {
			break
		}
		require.Less(s.t, retries, 2, "only the two calls of one wave can be in doubt")
		if strings.HasSuffix(remedy, "--boot-entry-checked") {
			// Only a reboot shows that an install was not sent, so the retry reboots the machine again.
			reboots = append(reboots, strings.Fields(remedy)[2])
		}
		s.awaitOperation(s.follow(remedy), statefile.OperationCompleted)
	}
	if change.call == "install" || change.call == "reboot" {
		require.ElementsMatch(s.t, reboots, s.calls("reboot"))
	}
	if change.call == "install" {
		require.ElementsMatch(s.t, machines, s.calls("install"))
	}
	return first.isDead()
}
