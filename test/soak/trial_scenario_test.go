package soak

import (
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

const (
	// trialTimeout is shorter than the default, so that a hold costs little to reach.
	trialTimeout = 3 * time.Minute
	// trialRest is long enough for a hold that has ended wrongly to let the next machine change.
	trialRest = trialTimeout + 2*time.Minute

	brokenProxy = "cluster: {proxy: {extraArgs: {" + model.FlagBreaksServices + ": '1'}}}"
)

func onTrial(s *scenario) {
	withPlugins(s)
	s.cluster.addRollout("workloads: {timeout: " + trialTimeout.String() + "}")
}

// startWorkload deploys on the running cluster, so that the pods spread evenly, and gives them time to start.
func (s *scenario) startWorkload(spec model.Workload, replicas int) (w *model.Workload) {
	s.locked(func() { w = s.cluster.c.Deploy(spec, replicas) })
	s.sleep(20 * time.Second)
	return w
}

func (s *scenario) startWeb(replicas int) *model.Workload {
	return s.startWorkload(model.Workload{Name: "web"}, replicas)
}

// eachSecond runs step under the world's lock, between the model's ticks, until the scenario ends.
func (s *scenario) eachSecond(step func()) {
	go func() {
		for {
			select {
			case <-s.stopping:
				return
			case <-time.After(time.Second):
				s.locked(step)
			}
		}
	}()
}

func (s *scenario) workerNames() []string { return s.cluster.approved(schema.RoleWorker) }

// commitToWorkers pushes the original fleet with one patch for the workers.
func (s *scenario) commitToWorkers(patch string) {
	clear(s.fleet.bad)
	s.patchOnly(patch, s.workerNames()...)
	s.push("patch for the workers: " + patch)
}

func (s *scenario) hurtingKubelet(hurt string) {
	s.locked(func() { s.cluster.c.HurtingImages["ghcr.io/siderolabs/kubelet:v1.36.3"] = hurt })
	s.bump("v1.13.6", "v1.36.3")
}

func (s *scenario) taintNoExecute(names ...string) {
	files := s.fleet.files()
	for _, name := range names {
		file := "clusters/prod/machines/" + name + ".yaml"
		s.fleet.bad[file] = files[file] + "  taints: ['dedicated=db:NoExecute']\n"
	}
	s.push("a taint that evicts")
}

// requireVerdict checks the first result of the newest commit that is not pending, and returns its message.
func (s *scenario) requireVerdict(result clusterstate.Result, reason string) string {
	s.t.Helper()
	var got clusterstate.CommitOutcome
	s.until(45*time.Minute, func() bool {
		got = s.read().OutcomeOf(s.w.git.Tip())
		return got.Result != clusterstate.ResultPending
	})
	s.sleep(2 * time.Second) // The monitor judges a success at its next tick.
	require.Equal(s.t, result, got.Result, "%s: %s", got.Reason, got.Message)
	require.Equal(s.t, reason, got.Reason, got.Message)
	return got.Message
}

// requireRegressed checks that the newest commit fails for its workloads and stays failed. It returns the message.
func (s *scenario) requireRegressed() string {
	s.t.Helper()
	s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
	s.sleep(trialRest)
	status := s.read()
	require.Equal(s.t, clusterstate.ResultFailure, status.Sync.Result, "the hold has ended: %s", status.Sync.Message)
	require.NotEqual(s.t, "Healthy", status.Health.Status)
	return status.Sync.Message
}

// requireSuccessWith checks that the newest commit succeeds, with every pod of the workload ready.
func (s *scenario) requireSuccessWith(w *model.Workload) {
	s.t.Helper()
	s.requireVerdict(clusterstate.ResultSuccess, "")
	s.locked(func() {
		ready, all := w.Ready()
		require.Equal(s.t, all, ready, "ready pods")
	})
	require.Empty(s.t, s.hurtMachines())
}

// forbidHolds fails the scenario if work stops, or if a regression is reported even once.
func (s *scenario) forbidHolds() {
	s.forbidStops(func(state *clusterstate.State) {
		for name := range state.Machines {
			if regressed(state, name) {
				s.w.monitor.breach("%s is held: %s", name, statetest.Message(state.Ready))
			}
		}
	})
}
