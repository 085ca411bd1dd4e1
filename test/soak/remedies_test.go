package soak

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

// remedyCase is a failure, and the reason whose remedy must be among those that end it.
type remedyCase struct {
	name, reason           string
	controlPlanes, workers int
	cause                  func(*reader)
}

func badPatch(patch string) func(*reader) {
	return func(r *reader) { r.mistake(func() { r.commit(patch) }) }
}

func badPath(mistake string) func(*reader) {
	return func(r *reader) {
		r.mistake(func() {
			r.cluster.spoiled = mistake
			r.push(mistake)
		})
	}
}

func badImage(fault model.ImageFault) func(*reader) {
	return func(r *reader) {
		r.agrees = "if the version is wrong"
		r.breakImage(":v1.13.7", fault)
		r.mistake(func() { upgradeTalos(r.scenario) })
	}
}

func fullEtcd(percentInUse int64) func(*reader) {
	return func(r *reader) {
		r.able["raise the quota"] = func() { r.cluster.quota = "4294967296" }
		r.locked(func() {
			m := r.machine("cp-1")
			m.Etcd.Fill(m.Quota(), m.Quota()/100*percentInUse)
		})
	}
}

// fullEtcdAndPowerCut leaves no API server ready, so that no gate can be evaluated. A new process has yet to search for storage.
func fullEtcdAndPowerCut(r *reader) {
	fullEtcd(99)(r)
	r.power(false, "cp-1")
	r.power(true, "cp-1")
	if !r.noAgent {
		r.restartAgent()
	}
}

func fullEtcdAndClosedGate(r *reader) {
	r.cluster.addRollout(databaseGate)
	r.setDatabase("ready: false")
	fullEtcd(99)(r)
}

// fullEtcdUnder fills etcd in a cluster whose policy holds reboots back.
func fullEtcdUnder(policy func(*scenario)) func(*reader) {
	return func(r *reader) {
		policy(r.scenario)
		r.push("the policy")
		r.repair()
		r.agrees = "to reboot it now"
		fullEtcd(99)(r)
	}
}

func longFreeze(s *scenario) { s.cluster.frozen = true }

// yearlyWindow declares a window that stays closed during the test.
func yearlyWindow(s *scenario) {
	s.cluster.reboots = "window"
	s.cluster.addRollout(fmt.Sprintf("windows: [{schedule: '0 0 1 %d *', duration: 1h}]", time.Now().AddDate(0, 6, 0).Month()))
}

var remedyCases = []remedyCase{
	{"a config that locks Ichor out", "RolloutStopped", 1, 0, badPatch(sysctl(model.SettingLocksOut))},
	{"a config that stops the boot", "RolloutStopped", 1, 0, badPatch(fileWith(model.SettingStopsBoot))},
	{"a flag that crashes the API server", "RolloutStopped", 3, 0, badPatch("cluster: {apiServer: {extraArgs: {" + model.FlagStopsAPIServer + ": 'true'}}}")},
	{"a mistyped endpoint", "RolloutStopped", 1, 1, badPath(spoilsEndpoint)},
	{spoilsKubelet, "RolloutStopped", 3, 0, badPath(spoilsKubelet)},
	{spoilsFirewall, "ChangeRefused", 3, 0, badPath(spoilsFirewall)},
	{"a dead time server", "RolloutStopped", 1, 0, badPath(spoilsTime)},
	{"a wrong node IP subnet", "ChangeRefused", 1, 1, badPath(spoilsNodeIP)},
	{"serving certificates without an approver", "RolloutStopped", 1, 1, func(r *reader) {
		r.locked(func() { r.cluster.c.ApproverDown = true })
		badPatch(signedKubelets)(r)
	}},
	{"an approver that is installed late", "RolloutStopped", 1, 1, func(r *reader) {
		installApprover := r.rollBackForMissingApprover()
		r.look()
		installApprover()
		r.agrees = "if you have fixed a cause outside Git"
		r.keepsCommit = true
	}},
	{"a volume blocks three drains", "DrainFailed", 1, 1, func(r *reader) {
		r.able["let its pods be evicted"] = r.holdVolumeOf("w-1")
		upgradeTalos(r.scenario)
		for r.cordonsOf("w-1") < 3 {
			r.look()
		}
		r.look()
	}},
	{"not Ready after an upgrade", "UpgradeStopped", 3, 1, badImage(model.ImageNeverReady)},
	{"the only control plane is not Ready after an upgrade", "UpgradeStopped", 1, 0, badImage(model.ImageNeverReady)},
	{"a mistyped version", "ImagePullFailed", 1, 0, badImage(model.ImageMissing)},
	{"a failed install", "InstallFailed", 1, 0, badImage(model.ImageFailsInstall)},
	{"a config that hurts workloads", "WorkloadsRegressed", 1, 2, func(r *reader) {
		r.startWeb(3)
		badPatch(fileWith(model.SettingStopsMounts))(r)
		r.sleep(20 * time.Minute) // The reader would otherwise follow the warning.
	}},
	{"a worker without power", "Unreachable", 1, 1, func(r *reader) {
		r.power(false, "w-1")
		r.able["check its power"] = func() { r.power(true, "w-1") }
	}},
	{"a dead worker", "Unreachable", 1, 2, func(r *reader) {
		r.die("w-1")
		r.agrees = "if it is permanently down"
	}},
	{"a dead control plane", "Unreachable", 3, 0, func(r *reader) {
		r.die("cp-3")
		r.agrees = "if it is permanently down"
		r.able["add and approve 1 more control plane"] = func() {
			r.locked(func() { r.want(r.cluster, "cp-4", schema.RoleControlPlane, true) })
		}
	}},
	{"a hung kubelet", "NodeNotReady", 1, 1, func(r *reader) {
		r.hang("kubelet", "w-1")
		r.agrees = "to reboot it"
	}},
	{"no quorum", "EtcdNoQuorum", 3, 0, func(r *reader) {
		r.power(false, "cp-2", "cp-3")
		r.able["bring back cp-2, cp-3"] = func() { r.power(true, "cp-2", "cp-3") }
	}},
	{"damaged etcd data", "EtcdUnhealthy", 3, 0, func(r *reader) {
		r.damageEtcd("cp-2")
		r.agrees = "if the log shows damaged.*"
	}},
	{"a removed member", "MemberRemoved", 3, 0, func(r *reader) {
		r.agrees = "to wipe its EPHEMERAL.*"
		r.locked(func() {
			m := r.machine("cp-3")
			m.Etcd.Remove(m.Member)
			m.TouchedAt = time.Now()
		})
	}},
	{"a fragmented etcd", "EtcdNoSpace", 3, 0, fullEtcd(40)},
	{"a full etcd", "EtcdNoSpace", 1, 0, fullEtcd(99)},
	{"a full etcd and a power cut", "EtcdNoSpace", 1, 1, fullEtcdAndPowerCut},
	{"a full etcd and a closed gate", "EtcdNoSpace", 3, 1, fullEtcdAndClosedGate},
	{"a full etcd and a closed window", "EtcdNoSpace", 3, 1, fullEtcdUnder(yearlyWindow)},
	{"a full etcd and manual reboots", "EtcdNoSpace", 3, 1, fullEtcdUnder(manualReboots)},
	{"a full etcd and a freeze", "EtcdNoSpace", 3, 1, fullEtcdUnder(longFreeze)},
	{"a full etcd and a paused member", "EtcdNoSpace", 3, 0, func(r *reader) {
		r.pauseMachine("cp-2")
		r.able["remove the annotation"] = func() { r.cluster.paused = "" }
		fullEtcd(99)(r)
	}},
	{"a wiped worker", "NeedsApproval", 1, 1, func(r *reader) {
		r.resetToMaintenance(r.machine("w-1"))
		r.able["check its console"] = func() {}
	}},
	{"the only worker is upgraded", "Upgrading", 1, 1, func(r *reader) {
		r.cluster.dedicated = true
		upgradeTalos(r.scenario)
		r.agrees = "to proceed without a drain"
	}},
	{"a manual reboot", "RebootRequired", 1, 1, func(r *reader) {
		manualReboots(r.scenario)
		changeWithReboot(r.scenario)
	}},
	{"a manual upgrade", "UpgradePending", 1, 1, func(r *reader) {
		manualReboots(r.scenario)
		upgradeTalos(r.scenario)
	}},
	{"cordoned workers", "Upgrading", 1, 2, func(r *reader) {
		r.setCordon("w-1", true, "")
		r.setCordon("w-2", true, "")
		upgradeTalos(r.scenario)
	}},
	{"a budget blocks a reboot", "OperationPaused", 1, 1, func(r *reader) {
		r.holdDrain("w-1")
		r.signAction("reboot", "w-1", "")
		r.sleep(10 * time.Minute)
		r.agrees = "to proceed without a drain"
	}},
	{"a budget blocks an upgrade", "DrainFailed", 1, 1, func(r *reader) {
		r.holdDrain("w-1")
		upgradeTalos(r.scenario)
		r.agrees = "to proceed without a drain"
	}},
	{"a wait without progress", "Stalled", 1, 2, func(r *reader) {
		r.cluster.dedicated = true
		r.push("no pods on the control plane")
		r.repair()
		r.able["fix the cause"] = r.taintByController("w-2")
		changeWithReboot(r.scenario)
	}},
	{"a crashing pod blocks an upgrade", "DrainFailed", 1, 1, crashBlocks(upgradeTalos)},
	{"a crashing pod blocks a rollout", "DrainFailed", 1, 1, crashBlocks(changeWithReboot)},
	{"a mistyped version, and a later commit", "ImagePullFailed", 1, 0, func(r *reader) {
		before := r.cluster.versions
		badImage(model.ImageMissing)(r)
		r.look()
		r.commit(sysctl("unrelated"))
		r.able["revert the commit that introduced "] = func() { r.cluster.versions = before }
	}},
	{"a closed gate", "GateBlocked", 1, 0, func(r *reader) {
		r.setDatabase("ready: false")
		r.declare(databaseGate)
		changeWithReboot(r.scenario)
		r.able["fix the cause"] = func() { r.setDatabase("ready: true") }
	}},
	{"the only control plane is replaced", "Transitioning", 1, 1, func(r *reader) {
		r.approveReplacement()
		r.able["move the cluster's spec.endpoint"] = r.moveEndpoint
	}},
}

func TestRemedies_EndTheirProblems(t *testing.T) {
	t.Parallel()
	for _, c := range remedyCases {
		for mode, setup := range map[string]func(*scenario){"agent": func(*scenario) {}, "no agent": withoutAgent} {
			t.Run(c.name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				play(t, c.controlPlanes, c.workers, func(s *scenario) {
					r := &reader{scenario: s, able: map[string]func(){}}
					r.repair()
					require.Empty(s.t, r.reasons)
					c.cause(r)
					r.repair()
					require.Contains(s.t, r.reasons, c.reason)
					state := s.state()
					s.locked(func() {
						for _, m := range s.cluster.c.Machines {
							require.True(s.t, m.Up() && !m.Faulty() || state.Machines[m.Name].Removed, "the model shows that %s is not ready", m.Name)
						}
					})
				}, setup)
			})
		}
	}
}

func TestRemedies_ManualListsTheReasonsWithoutACase(t *testing.T) {
	var uncovered []string
	for _, info := range slices.Concat(reason.Status.All(), reason.Condition.All(), reason.Backup.All()) {
		covered := slices.ContainsFunc(remedyCases, func(c remedyCase) bool { return c.reason == info.Name })
		if info.Is(reason.NeedsOperator) && !covered && !slices.Contains(bringUpReasons, info.Name) {
			uncovered = append(uncovered, info.Name)
		}
	}
	slices.Sort(uncovered)
	page, err := os.ReadFile("../../docs/dev/reliability.md")
	require.NoError(t, err)
	_, list, _ := strings.Cut(string(page), "have no case:")
	list, _, _ = strings.Cut(list, ".")
	require.Equal(t, slices.Compact(uncovered), regexp.MustCompile(`\w+`).FindAllString(list, -1))
}
