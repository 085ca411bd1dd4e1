package soak

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestPaths_RevertMayCloseWhatItsChangeOpened(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.startWeb(6)
		s.sleep(6 * time.Minute)
		s.patchOnly(sysctl(model.SettingLosesDevice)+"\n"+fleettest.PortRule(machineNetwork, fleettest.KubeletPort), "w-1", "w-2")
		s.push("the kubelet's port, and a harmful setting")
		s.requireResult(clusterstate.ResultFailure)
		require.NotEmpty(s.t, s.hurtMachines())
		s.commit("")
		s.requireResult(clusterstate.ResultSuccess)
		require.Empty(s.t, s.hurtMachines())
	}, unreported, onTrial, spoilWith(spoilsFirewall))
}

func TestPaths_FaultBeforeTheRebootIsNotBlamed(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		release := s.holdDrain("w-1")
		changeWithReboot(s)
		s.awaitStatus("w-1", "^DrainFailed")
		s.locked(func() { s.machine("w-1").KubeletFiltered = true })
		release()
		s.awaitReady()
		require.Equal(s.t, 1, s.rebootsOf("w-1"))
	}, unreported)
}

func TestPaths_PauseOfAStagedMachineKeepsTheCheck(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		manualReboots(s)
		s.cluster.spoiled = spoilsKubelet
		changeWithReboot(s)
		s.awaitStatus("w-1", "^RebootRequired")
		for _, paused := range []string{"w-1", ""} {
			s.cluster.paused = paused
			s.push("paused: " + paused)
			s.sleep(3 * time.Minute)
		}
		s.locked(s.machine("w-1").PowerCycle)
		s.awaitStatus("w-1", "port 10250")
		require.NotEqual(s.t, clusterstate.ResultSuccess, s.read().Sync.Result)
	}, unreported)
}

func TestPaths_LastHolderKeepsARemovedVirtualIP(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.fleet.bad["clusters/prod/reference-controlplane.yaml"] = fleettest.NoFlannelPatch
		s.cluster.reboot++
		s.push("no virtual IP, with a reboot")
		s.requireResult(clusterstate.ResultFailure)
		s.awaitRollback()
		s.sleep(5 * time.Minute)
		s.locked(func() { require.True(s.t, s.cluster.c.EndpointServes("https://10.0.1.10:6443")) })
	}, unreported, asReference)
}

// inheritNodeIPMistake gives Git and every machine a wrong subnet, which validation would refuse.
func (s *scenario) inheritNodeIPMistake() {
	s.hosts[0].process.kill("for an earlier release")
	s.cluster.spoiled = spoilsNodeIP
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			s.patchByHand(m, s.cluster.nodeIPPatch("10.50.0.0/24"))
		}
	})
	s.push("a wrong subnet")
	s.sleep(20 * time.Minute)
}

func TestNextBoot_ExistingMistakeIsNotRebooted(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.inheritNodeIPMistake()
		require.Contains(s.t, s.problems(), "NoAddressAtBoot")
		require.NotRegexp(s.t, `reboot \S+ --cluster`, s.shownRemedies(), "only an override reboots it")

		reboot := s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(reboot.Message), "nodeIP.validSubnets")
		upgradeTalos(s)
		s.sleep(30 * time.Minute)
		require.Empty(s.t, s.journal("reboot", "install"))

		s.cluster.spoiled = ""
		s.push("the correction")
		s.sleep(30 * time.Minute)
		s.control(s.cluster, reboot, true, "")
		s.awaitUpgraded()
		s.judgeNextBoot()
	}, unreported)
}

func TestNextBoot_ExistingMistakeWaivesNoGuard(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.startWeb(6)
		s.sleep(3 * time.Minute)
		s.inheritNodeIPMistake()
		s.cluster.spoiled = ""
		s.commit(sysctl(model.SettingLosesDevice))
		s.requireResult(clusterstate.ResultFailure)
		require.Len(s.t, s.hurtMachines(), 1)
	}, unreported, onTrial)
}

func TestPaths_CommitDuringAFailingTryIsCheckedToo(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.ApproverDown = true })
		s.commit(signedKubelets)
		s.awaitStatus("cp-1", "no serving certificate")
		// The kubelet that Talos restarts for the rollback does not answer at once.
		s.locked(func() { s.machine("cp-1").KubeletFiltered = true })
		s.commit(signedKubelets + dhcpPatch)
		s.until(8*time.Minute, func() bool { return len(s.calls("config-try")) == 2 })
		s.locked(func() { s.machine("cp-1").KubeletFiltered = false })
		s.requireResult(clusterstate.ResultFailure)
		require.Empty(s.t, s.calls("config-confirm"))
	}, unreported)
}

func TestNextBoot_CorrectionMayBootWithAnUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.inheritNodeIPMistake()
		s.cluster.spoiled = ""
		s.cluster.reboot++
		upgradeTalos(s)
		s.awaitUpgraded()
		s.judgeNextBoot()
	}, unreported)
}

func TestNextBoot_SignedUpgradeNeedsTheCorrection(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		// The correction is staged only on w-1, which is the canary.
		s.inheritNodeIPMistake()
		manualReboots(s)
		s.cluster.spoiled = ""
		changeWithReboot(s)
		s.sleep(10 * time.Minute)
		s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
		upgradeTalos(s)
		s.sleep(10 * time.Minute)
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
		s.signUpgrade(s.cluster, "w-2", "")
		s.sleep(40 * time.Minute)
		s.locked(func() { require.True(s.t, s.machine("w-2").KubeletWorks()) })
	}, unreported)
}

func TestNextBoot_NewImageBootsNoWrongSubnet(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.schematics++
		s.fleet.bad["clusters/prod/all.yaml"] = s.cluster.patch() + "  kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}\n" + dhcpPatch
		s.push("a schematic, a link and a wrong subnet")
		s.sleep(time.Hour)
		require.Empty(s.t, s.journal("reboot"))
		require.Contains(s.t, fmt.Sprint(s.read().Problems), "nodeIP.validSubnets")
	}, unreported)
}

func TestNextBoot_RestoreWarnsBeforeItsWipe(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.inheritNodeIPMistake()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationPaused).Message), "nodeIP.validSubnets")
		require.Empty(s.t, s.journal("reset-ephemeral"))
	}, withBackups, unreported)
}

func TestStalledBootstrap_RetryLetsAnotherRepairPass(t *testing.T) {
	t.Parallel()
	cases := smallScope()
	n := slices.IndexFunc(cases, func(c scopeCase) bool { return c.name == "agent/stalled-bootstrap/pause,observe-mode" })
	options := Options{Replay: cases[n].record}
	report(t, history(t, cases[n].record.Seed, sharedKeys(t), options), options, "replay it with: make scope CASE='"+cases[n].name+"'")
}

// A second address, as from a VPN extension, is lost until the next boot.
func TestNextBoot_OverrideRebootsAMachineThatHasLostItsAddress(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		lostIn := -1
		w := s.machine("w-1")
		s.misreport("w-1", func() bool { return w.Boot == lostIn }, func(o *talos.Observation) { o.Addresses = []string{"192.168.7.5"} })
		s.commit(s.cluster.nodeIPPatch("10.0.1.0/24"))
		s.requireResult(clusterstate.ResultSuccess)
		s.locked(func() { lostIn = w.Boot })
		s.eachSecond(func() { w.Partitioned = w.Boot == lostIn })
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.problems(), "NoAddressAtBoot")
		require.Contains(s.t, s.shownRemedies(), "correct the setting")

		printed := regexp.MustCompile(`'(ichor node reboot w-1 --skip-gates[^']*)'`).FindStringSubmatch(s.shownRemedies())
		require.NotNil(s.t, printed, s.shownRemedies())
		op := s.awaitCompletedOrPaused(s.typed(printed[1]))
		require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		s.awaitReady()
	}, unreported)
}
