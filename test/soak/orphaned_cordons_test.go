package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func (s *scenario) setCordon(name string, cordoned bool, owner string) {
	s.locked(func() { s.machine(name).Node.Unschedulable, s.machine(name).Node.CordonedBy = cordoned, owner })
}

func (s *scenario) cordonOn(name string) (cordoned bool, owner string) {
	s.locked(func() { cordoned, owner = s.machine(name).Node.Unschedulable, s.machine(name).Node.CordonedBy })
	return cordoned, owner
}

func TestOrphanedCordons_RemovedAfterRestore(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		release := s.holdDrain("w-1")
		reboot := s.signAction("reboot", "w-1", "")
		s.await("the cordon", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
		_, owner := s.cordonOn("w-1")
		release()
		s.awaitOperation(reboot, clusterstate.OperationCompleted)

		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("the recovery", func(*clusterstate.State) bool { return len(s.cluster.c.Etcds) > 1 })
		// The model's snapshots hold no Nodes.
		s.setCordon("w-1", true, owner)
		s.setCordon("w-2", true, "")
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.sleep(2 * time.Minute)
		cordoned, owner := s.cordonOn("w-1")
		require.False(s.t, cordoned)
		require.Empty(s.t, owner)
		cordoned, _ = s.cordonOn("w-2")
		require.True(s.t, cordoned, "a person's cordon stays")
	}, withBackups)
}

func TestOrphanedCordons_ThatMustStay(t *testing.T) {
	t.Parallel()
	play(t, 1, 4, func(s *scenario) {
		const paused = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[paused] = strings.Replace(s.fleet.files()[paused], "metadata: {", "metadata: {annotations: {ichor.maesh.dev/paused: test}, ", 1)
		s.push("pause w-1")
		s.awaitStatus("w-1", "^Paused")
		s.locked(func() {
			s.patchByHand(s.machine("w-2"), "machine: {nodeAnnotations: {ichor.maesh.dev/state: another}}")
		})
		s.awaitStatus("w-2", "^ManagedElsewhere")
		s.awaitOperation(s.signAction("shutdown", "w-3", ""), clusterstate.OperationShutDown)
		s.setCordon("w-1", true, "rollout")
		s.setCordon("w-2", true, "rollout")
		s.setCordon("w-4", false, "rollout") // A person has uncordoned it.
		s.sleep(3 * time.Minute)
		for _, name := range []string{"w-1", "w-2", "w-3"} {
			cordoned, _ := s.cordonOn(name)
			require.True(s.t, cordoned, name)
		}
		_, owner := s.cordonOn("w-4")
		require.Empty(s.t, owner)

		s.commit("")
		s.await("the uncordon after the pause", func(*clusterstate.State) bool { return !s.machine("w-1").Node.Unschedulable })
	})
}

func TestCordon_ReportedIfAPauseKeepsItAfterAShutdown(t *testing.T) {
	t.Parallel()
	for _, paused := range []string{"w-1", "prod"} {
		t.Run(paused, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				name := s.typed("ichor node shutdown w-1 --cluster prod")
				s.awaitOperation(name, clusterstate.OperationShutDown)
				s.cluster.paused = paused
				s.push("a pause")
				require.NotContains(t, s.problems(), "Cordoned")

				s.power(true, "w-1")
				require.Contains(t, s.problems(), "Cordoned")

				s.cluster.paused = ""
				s.push("the pause ends")
				s.awaitOperation(name, clusterstate.OperationCompleted)
				require.Equal(t, "Healthy", s.problems())
			})
		})
	}
}

func TestCordon_RefusedUncordonIsReportedAndHoldsNoOther(t *testing.T) {
	t.Parallel()
	for name, leaveCordon := range map[string]func(*scenario){
		"after a restore": func(s *scenario) { s.setCordon("w-1", true, "rollout") },
		"after a revert": func(s *scenario) {
			s.holdDrain("w-1")
			s.commitToWorkers(fileWith("good"))
			s.awaitCordons("w-1")
			s.commit("")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 3, func(s *scenario) {
				var repair func()
				s.locked(func() {
					repair = s.machine("w-1").Inject(model.Fault{Method: "Uncordon", Kind: model.Fail, Text: "a webhook denies it"})
				})
				leaveCordon(s)
				_, text := s.notices(12 * time.Minute)
				require.Contains(s.t, text, "a webhook denies it")

				s.setCordon("w-2", true, "rollout")
				s.sleep(2 * time.Minute)
				cordoned, _ := s.cordonOn("w-2")
				require.False(s.t, cordoned)
				require.Contains(s.t, s.problems(), "Cordoned")

				s.locked(repair)
				require.Equal(s.t, "Healthy", s.problems())
				require.Empty(s.t, s.each(cordonOf))
			})
		})
	}
}
