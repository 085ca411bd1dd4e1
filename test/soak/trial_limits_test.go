package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// leavePending leaves one new pod without a Node for 20 seconds. An autoscaler then removes it.
func (s *scenario) leavePending(w *model.Workload) {
	s.locked(func() {
		w.Selector = "no=where"
		w.ByVolume = true
		w.Scale(1)
	})
	s.sleep(20 * time.Second)
	s.locked(func() {
		w.Scale(-1)
		w.Selector = ""
	})
}

func TestTrial_PendingPodThatIsScaledAwayHoldsNothing(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		web := s.startWeb(3)
		s.commitToWorkers(sysctl("vm.swappiness"))
		s.await("the change of w-1", func(*clusterstate.State) bool { return s.machine("w-1").Active.Has("vm.swappiness") })
		s.locked(func() { web.Scale(-1) })
		s.sleep(50 * time.Second)
		s.leavePending(web)
		began := time.Now()
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.Less(t, time.Since(began), 2*time.Minute)
	}, unreported)
}

func TestTrial_UnrelatedSettingCarriesNoVersionPastAHold(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.fleet.bad["clusters/prod/all.yaml"] = sysctl("vm.swappiness")
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.setSchematic(model.Schematic{KernelArgs: []string{"quiet"}})
		s.push("a version, a schematic and a setting")
		s.sleep(30 * time.Minute)
		require.Equal(t, "w-1", strings.Join(s.calls("install"), ", "), "only its pods fail")
	}, onTrial, unreported)
}

func TestTrial_FailedDrainIsRememberedDuringAHold(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.patchOnly(sysctl(model.SettingCrashesPods), "cp-1")
		s.push("hurts cp-1")
		s.requireVerdict(clusterstate.ResultFailure, "WorkloadsRegressed")
		s.holdDrain("w-1")
		files := s.fleet.files()
		s.fleet.bad["clusters/prod/more.yaml"] = fileWith("valid")
		for _, name := range []string{"w-1", "w-2"} {
			file := "clusters/prod/machines/" + name + ".yaml"
			s.fleet.bad[file] = files[file] + "  patches: [{file: ../more.yaml}]\n"
		}
		s.push("a file for two workers")
		s.awaitStatus("w-1", "^DrainFailed")
		for range 2 {
			s.sleep(15 * time.Minute)
			s.hang("kubelet", "w-3")
			s.sleep(time.Minute)
			s.hang("", "w-3")
		}
		s.sleep(5 * time.Minute)
		require.Equal(t, 1, s.cordonsOf("w-1"))
	}, onTrial, unreported)
}
