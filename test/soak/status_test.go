package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// editCluster commits the original cluster.yaml with one replacement, and waits for Ready.
func (s *scenario) editCluster(old, replacement string) {
	s.t.Helper()
	const file = "clusters/prod/cluster.yaml"
	delete(s.fleet.bad, file)
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], old, replacement, 1)
	s.push("cluster: " + replacement)
	s.awaitReady()
}

// conditions returns the conditions of cp-1, once the agent has had time to observe it.
func (s *scenario) conditions() (text string) {
	time.Sleep(time.Minute)
	for _, c := range readout.All(s.state().Machines["cp-1"].Conditions) {
		text += c.Type + ": " + statetest.Text(c.Message) + "\n"
	}
	return text
}

func TestStatus_RestartBeginsQuietPeriod(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		for range 12 {
			s.locked(func() { s.machine("w-1").KubeletStarted = time.Now().Add(-5 * time.Second) })
			time.Sleep(10 * time.Second)
		}
		require.Equal(s.t, "Stabilizing", readout.Of(s.state().Machines["w-1"].Ready).Reason)
		s.awaitReady()
	})
}

func TestStatus_ReplacementIsTransitioning(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() {
			s.want(s.cluster, "cp-4", schema.RoleControlPlane, true)
			s.machine("cp-2").PowerOff()
			s.machine("cp-4").Partitioned = true // etcd accepts no member while one is down.
		})
		s.push("a replacement")
		s.awaitStatus("cp-4", "^Joining: .*ichor node remove cp-2 --gone")
		require.Equal(s.t, "Transitioning", readout.Of(s.state().Ready).Reason)
	})
}

func TestStatus_TalosVersionComesFromNode(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m := s.machine("cp-1")
		s.editCluster("v1.13.6", "v1.13.7")
		require.Contains(s.t, s.conditions(), "UpgradePending: an upgrade to Talos v1.13.7 is needed")
		require.NotContains(s.t, statetest.Message(s.state().Ready), "in sync with Git")

		s.editCluster("", "")
		require.Empty(s.t, s.conditions())

		s.editCluster("v1.13.6", "v1.13.7")
		s.locked(func() { m.Version = "v1.13.7" })
		s.await("the installer tag", func(*clusterstate.State) bool {
			return strings.HasSuffix(m.Persistent.Provider.Machine().Install().Image(), ":v1.13.7")
		})
		require.Empty(s.t, s.conditions())
		require.Empty(s.t, s.calls("reboot"))
	}, manualReboots)
}

func TestStatus_SchematicNeedsUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		id := strings.Repeat("ab", 32)
		s.editCluster("install: {", "install: {image: factory.example.com/installer/"+id+", ")
		require.Contains(s.t, s.conditions(), "UpgradePending: an upgrade is needed (schematic none, desired abababababab)")

		s.locked(func() { s.machine("cp-1").Schematic = id })
		require.Empty(s.t, s.conditions())
	}, manualReboots)
}

func TestStatus_RemovedManifestIsNotInEffect(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		for _, undo := range []func(){
			func() { s.commit("") },
			func() {
				s.editCluster("{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/acknowledged: synced}}")
			},
		} {
			s.commit("cluster: {proxy: {disabled: true}}")
			s.awaitReady()
			require.Regexp(s.t, "^NotInEffect: .*cluster.proxy.*use kubectl", s.conditions())

			undo()
			s.awaitReady()
			require.Empty(s.t, s.conditions())
			require.Empty(s.t, s.state().Machines["cp-1"].Deferred)
		}
	})
}

func TestMonitor_ReportsFalseReady(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			healthy := *s.machine("cp-1")
			s.w.look = func(*model.Machine) *model.Machine { return &healthy }
			s.machine("cp-1").API.Crashes = true
		})
		time.Sleep(3 * time.Minute)
		s.locked(func() {
			require.True(s.t, containsText(s.w.monitor.broken, "reports prod/cp-1 Ready after a fresh observation, and its API server does not serve"))
			s.w.monitor.broken = nil
		})
	})
}
