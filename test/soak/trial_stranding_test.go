package soak

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func withPools(s *scenario) { s.cluster.poolKey = "pool" }

// requireStranding checks that the newest commit fails while every worker still accepts the workload.
func (s *scenario) requireStranding(w *model.Workload) {
	s.t.Helper()
	require.Contains(s.t, s.requireVerdict(clusterstate.ResultFailure, "WouldStrandWorkloads"), w.Ref().Name)
	s.sleep(trialRest)
	require.Equal(s.t, clusterstate.ResultFailure, s.read().Sync.Result)
	s.locked(func() {
		for _, name := range s.workerNames() {
			require.True(s.t, w.Fits(s.machine(name)), name)
		}
	})
	require.Empty(s.t, s.each(cordonOf))
}

func TestTrial_MistypedLabel(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]func(*scenario, *model.Workload){
		"revert": func(s *scenario, _ *model.Workload) {
			s.cluster.harmful = harmful{}
			s.push("the revert")
		},
		"another selector": func(s *scenario, web *model.Workload) {
			s.locked(func() {
				web.Selector = ""
				web.Redeploy(2, false)
			})
			s.sleep(trialTimeout)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				web := s.startWorkload(model.Workload{Name: "web", Selector: "pool=apps"}, 2)
				s.mislabelWorkers(s.cluster)
				s.requireStranding(web)
				remedy(s, web)
				s.requireSuccessWith(web)
			}, withPools)
		})
	}
}

func TestTrial_TaintOnEveryWorker(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		db := s.startWorkload(model.Workload{Name: "postgres", Operator: true}, 2)
		s.taintNoExecute(s.workerNames()...)
		s.requireStranding(db)
		s.cluster.rollout = strings.Replace(s.cluster.rollout, "workloads: {", "workloads: {ignore: [shop/postgres], ", 1)
		s.push("the loss is intended")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.locked(func() { require.True(s.t, db.Pending()) })
	})
}

// The machine that gains the label must overtake the one that loses it.
func TestTrial_LabelMovesToALaterMachine(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startTierOn("w-1")
		s.forbidHolds()
		s.moveTierTo("w-2")
		s.requireSuccessWith(web)
	})
}
