package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

// requireTriedAlone waits for a try of a setting, and requires that no other machine has that staged.
func (s *scenario) requireTriedAlone(setting, name string) {
	s.t.Helper()
	s.await("the try", func(*clusterstate.State) bool { return s.machine(name).Active.Has(setting) })
	require.Equal(s.t, []string{name}, s.having(setting))
}

func TestCanary_TryPrecedesStaging(t *testing.T) {
	t.Parallel()
	const withSetting = "machine: {sysctls: {vm.swappiness: '1'}, files: [{path: /var/a, op: create, permissions: 0o644, content: a}]}"
	const onlyFile = "machine: {files: [{path: /var/a, op: create, permissions: 0o644, content: a}]}"
	for _, pool := range [][]string{{"cp-1", "cp-2", "cp-3"}, {"w-1", "w-2", "w-3"}} {
		t.Run(pool[0], func(t *testing.T) {
			play(t, 3, 3, func(s *scenario) {
				s.patchOnly(onlyFile, pool...)
				s.push("a file")
				s.awaitOperation(s.signAction("reboot", pool[2], ""), clusterstate.OperationCompleted)
				s.sleep(5 * time.Minute)

				s.fleet.bad["clusters/prod/pool.yaml"] = withSetting
				s.push("a live setting")
				s.requireTriedAlone("vm.swappiness", pool[2])
				s.sleep(5 * time.Minute)
				require.Len(s.t, s.having("vm.swappiness"), 2, "the next machine has it staged")
			}, withReboots("manual"))
		})
	}
}

// tryBesideStagedConfig commits a live setting for w-1 that w-2 has staged, and calls arm just before.
func tryBesideStagedConfig(s *scenario, arm func()) {
	s.patchOnly("machine: {sysctls: {vm.swappiness: '1'}, files: [{path: /var/a, op: create, permissions: 0o644, content: a}]}", "w-2")
	s.push("a setting and a file")
	s.awaitStatus("w-2", "^RebootRequired: a config change is staged")

	arm()
	s.commitToWorkers(sysctl("vm.swappiness"))
	s.requireTriedAlone("vm.swappiness", "w-1")
	s.requireSuccess()
	require.Equal(s.t, []string{"w-1", "w-2"}, s.having("vm.swappiness"))
}

func TestCanary_TryRemovesAStagedConfig(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) { tryBesideStagedConfig(s, func() {}) }, withReboots("manual"))
}

func TestUnstageForTry_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "removing a staged config before a try", 2, tryBesideStagedConfig, withReboots("manual"))
}

func TestCanary_TryRemovesAConfigStagedForASignedReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		const withFile = "machine: {sysctls: {vm.swappiness: '1'}, files: [{path: /var/a, op: create, permissions: 0o644, content: a}]}"
		s.patchOnly(withFile, "w-2")
		s.declare("maxUnavailableWorkers: 2")
		s.awaitStatus("w-2", "^RebootRequired: a config change is staged")

		s.hang("kubelet", "w-2") // The reboot waits two minutes for it to recover.
		reboot := s.signAction("reboot", "w-2", "")
		s.awaitOperation(reboot, clusterstate.OperationPending)
		s.fleet.bad["clusters/prod/all.yaml"] = sysctl("vm.swappiness")
		s.push("the setting for all machines")
		s.await("the try", func(*clusterstate.State) bool { return s.machine("w-1").Active.Has("vm.swappiness") })
		require.NotContains(s.t, s.having("vm.swappiness"), "w-2")
		s.hang("", "w-2")
		s.awaitOperation(reboot, clusterstate.OperationCompleted)
		require.True(s.t, s.machine("w-2").Active.Has("files"), "the reboot stages the config again")
		s.requireSuccess()
	}, withReboots("manual"))
}
