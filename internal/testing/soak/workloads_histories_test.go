package soak

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
)

var busySeeds = flag.Uint64("soak.busyseeds", 3, "how many rollouts beside busy workloads are run")

// TestBusyHistories makes one good change to a small cluster whose users deploy, scale and break their workloads.
func TestBusyHistories(t *testing.T) {
	t.Parallel()
	changes := []func(*run, *wantedCluster){(*run).changeLive, (*run).changeAtBoot, (*run).raiseTalos, (*run).raiseKubernetes}
	for seed := *first; seed < *first+*busySeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			lot := lotOf(seed, 0)
			workers := 2 + lot.IntN(3)
			play(t, 1, workers, func(s *scenario) {
				checked := false
				s.sleep(time.Duration(30+lot.IntN(120)) * time.Second)
				s.forbidStops(func(state *statefile.State) {
					for _, c := range state.Workloads {
						if checked = true; c.Regressed || c.From != "" {
							s.w.monitor.breach("%s is held: %s", c.Machine, state.Ready.Message)
						}
					}
				})
				changes[lot.IntN(len(changes))](s.run, s.cluster)
				s.requireSuccess()
				s.locked(func() { require.True(t, checked, "no workloads were compared") })
			}, withWorkloads, unreported, func(s *scenario) {
				s.cluster.inWaves(1 + lot.IntN(workers-1))
				s.cluster.c.Deploy(model.Workload{Name: "api", MinAvailable: 2}, 3)
				for n := range 1 + lot.IntN(4) { // The name determines when it is deployed.
					s.cluster.c.Deploy(model.Workload{Name: fmt.Sprint("app-", seed, "-", n), Busy: true}, 1+lot.IntN(5))
				}
			})
		})
	}
}
