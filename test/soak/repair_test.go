package soak

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// follow waits until the status prints a command that contains the text, and runs it as printed.
func (s *scenario) follow(text string) (operation string) {
	s.t.Helper()
	var found remedy
	s.await("the remedy "+text, func(state *clusterstate.State) bool {
		remedies, err := printedRemedies(state)
		require.NoError(s.t, err)
		return slices.ContainsFunc(remedies, func(x remedy) bool { found = x; return strings.Contains(x.command, text) })
	})
	operation = s.runRemedy(s.cluster, s.state(), found)
	require.NotEmpty(s.t, operation, "%q is blocked: %q", found.command, s.blockers(found.command))
	return operation
}

// blockers returns what blocks the plan of a command.
func (s *scenario) blockers(command string) string {
	s.t.Helper()
	request, err := parseCommand(command)
	require.NoError(s.t, err)
	_, blockers, err := s.draft(s.state(), request)
	require.NoError(s.t, err)
	return strings.Join(blockers, "\n")
}

// typed runs a command that the status has not printed.
func (s *scenario) typed(command string) string {
	s.t.Helper()
	require.Empty(s.t, s.blockers(command))
	request, _ := parseCommand(command)
	return s.runRemedy(s.cluster, s.state(), remedy{command, request})
}

func (s *scenario) hang(service string, names ...string) {
	s.locked(func() {
		for _, name := range names {
			s.machine(name).Hung, s.machine(name).TouchedAt = service, time.Now()
		}
	})
}

func (s *scenario) die(name string) {
	s.locked(func() {
		m := s.machine(name)
		m.PowerOff()
		m.Dead, m.TouchedAt, m.DownBy = true, time.Now(), ""
	})
}

// promptly requires that an operation completes long before the 20 minutes of a wait have passed.
func (s *scenario) promptly(operation string) {
	s.t.Helper()
	signed := time.Now()
	s.awaitOperation(operation, clusterstate.OperationCompleted)
	require.Less(s.t, time.Since(signed), 8*time.Minute)
}

func (s *scenario) awaitCall(action, machine string) {
	s.t.Helper()
	s.await(action+" of "+machine, func(state *clusterstate.State) bool {
		return state.LoneIntent() != nil && state.LoneIntent().Action == action && state.LoneIntent().Machine == machine && state.LoneIntent().Outcome != ""
	})
}

func unschedulableControlPlanes(s *scenario) {
	const file = "clusters/prod/cluster.yaml"
	delete(s.fleet.bad, file)
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "controlPlane: {count", "controlPlane: {schedulable: false, count", 1)
}

func TestRepair_RebootsSickMachine(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		controlPlanes    int
		service, machine string
	}{{1, "kubelet", "w-1"}, {3, "kubelet", "cp-2"}, {3, "etcd", "cp-2"}, {1, "etcd", "cp-1"}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			play(t, c.controlPlanes, 1, func(s *scenario) {
				s.hang(c.service, c.machine)
				s.promptly(s.follow("node reboot " + c.machine + " --cluster prod"))
				s.awaitReady()
				require.Equal(s.t, []string{c.machine}, s.calls("reboot"))
			})
		})
	}
}

func TestRepair_KeepsQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.die("cp-3")
		s.hang("kubelet", "cp-2")
		s.sleep(15 * time.Minute)
		require.NotContains(s.t, statetest.Message(s.state().Machines["cp-2"].Ready), "node reboot")
		require.Contains(s.t, s.blockers("ichor node reboot cp-1"), "without cp-1 there would be 1, and quorum is 2")
		require.Contains(s.t, display.Text(s.awaitOperation(s.typed("ichor node reboot cp-2"), clusterstate.OperationPaused).Message), "quorum is 2")
		require.Empty(s.t, s.calls("reboot"))
	})
}

func TestRepair_OrdersRemedies(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.pushReboot()
		s.awaitStatus("cp-2", "reboot it with 'ichor [^']*reboot cp-2[^']*'$")
		s.hang("etcd", "cp-3")
		s.awaitStatus("cp-2", `reboot cp-2[^']*' \(once etcd on cp-3 is healthy\)$`)
		s.follow("node reboot cp-3")
		s.awaitStatus("cp-2", "reboot it with 'ichor [^']*reboot cp-2[^']*'$")
	}, manualReboots)
}

func TestRepair_OrdersRebootAfterRejoin(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.pushReboot()
		s.awaitOperation(s.follow("node reboot cp-2"), clusterstate.OperationCompleted)
		s.awaitStatus("cp-3", "a config change is staged")
		s.awaitStatus("cp-1", "reboot it with 'ichor [^']*reboot cp-1[^']*'$")
		s.hang("etcd", "cp-3")
		s.sleep(5 * time.Minute)
		s.awaitStatus("cp-1", `reboot cp-1[^']*' \(once etcd on cp-3 is healthy\)$`)
		s.locked(func() { m := s.machine("cp-3"); m.Etcd.Remove(m.Member); m.TouchedAt = time.Now() })
		s.sleep(5 * time.Minute)
		s.awaitStatus("cp-1", "etcd has two voters.*let cp-3 join etcd")
	}, manualReboots)
}

func TestRepair_RebootsMembersWithoutQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.hang("etcd", "cp-1", "cp-2", "cp-3")
		first := s.follow("node reboot cp-1")
		s.awaitStatus("cp-1", "has booted")
		s.sleep(3 * time.Minute)
		s.promptly(s.typed("ichor node reboot cp-2"))
		require.Contains(s.t, display.Text(s.awaitOperation(first, clusterstate.OperationCancelled).Message), "superseded")
		s.promptly(s.follow("node reboot cp-3"))
		s.awaitReady()
	})
}

func TestRepair_RemovesTwoDeadMembers(t *testing.T) {
	t.Parallel()
	play(t, 5, 0, func(s *scenario) {
		s.die("cp-4")
		s.die("cp-5")
		s.sleep(3 * time.Minute)
		require.Contains(s.t, s.blockers("ichor node reboot cp-4"), "is unreachable")
		require.Contains(s.t, s.blockers("ichor node remove cp-1 --gone"), "cp-1 responds")
		s.promptly(s.follow("remove cp-4 --gone"))
		s.promptly(s.follow("remove cp-5 --gone"))
		require.Len(s.t, s.machine("cp-1").Etcd.Members, 3)
	})
}

func TestRepair_RemovesLastWorkerIfDead(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.die("w-1")
		s.sleep(3 * time.Minute)
		s.promptly(s.follow("remove w-1 --gone"))
		delete(s.cluster.machines, "w-1")
		s.push("deleted w-1")
		s.awaitReady()
	}, unschedulableControlPlanes)
}

func TestRepair_GoneReplacesPausedRemoval(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() {
			s.machine("w-1").Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect, Times: 2})
		})
		first := s.typed("ichor node remove w-1")
		s.awaitOperation(first, clusterstate.OperationPaused)
		s.die("w-1")
		s.sleep(3 * time.Minute)
		s.promptly(s.typed("ichor node remove w-1 --gone"))
		s.awaitOperation(first, clusterstate.OperationCancelled)
	})
}

// waitsForDeadMachine start work that reboots cp-2, by name.
var waitsForDeadMachine = map[string]func(*scenario){
	"upgrade":   func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
	"rollout":   func(s *scenario) { s.pushReboot() },
	"operation": func(s *scenario) { s.typed("ichor node reboot cp-2") },
}

func TestRepair_RemovalEndsWait(t *testing.T) {
	t.Parallel()
	for name, start := range waitsForDeadMachine {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				start(s)
				s.awaitCall("reboot", "cp-2")
				s.die("cp-2")
				s.awaitCluster(`unreachable; the wait ends at \d\d:\d\d:\d\dZ`)
				s.promptly(s.follow("remove cp-2 --gone"))
				require.Equal(s.t, []string{"cp-2"}, s.calls("reboot"))
				require.NotContains(s.t, s.results(), "failure")
			})
		})
	}
}

func TestRepair_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "removing a dead worker in an upgrade", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 2, func(s *scenario) {
			s.bump("v1.13.7", "v1.36.2")
			s.awaitCall("reboot", "w-1")
			s.die("w-1")
			removal, first := s.follow("remove w-1 --gone"), s.hosts[0].process
			killAtEffect(first, n)
			s.promptly(removal)
			killed = first.isDead()
			first.after(0, nil)
			require.True(s.t, killed || n > 4, "the crash points were not reached")
			require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("reboot")[:2])
			require.Equal(s.t, []string{"w-1"}, s.calls("delete-node"))
		})
		return killed
	})
}

func TestRepair_DowngradeEndsWait(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("1 of 3")
		s.breakImage(":v1.13.7", model.ImageNeverReady)
		s.awaitCluster("w-1 has booted")
		s.bump("v1.13.6", "v1.36.2")
		s.promptly(s.typed("ichor node upgrade w-1 --allow-downgrade"))
		require.Equal(s.t, "v1.13.7 v1.13.6 v1.13.6", s.each(talosOf))
	})
}

func TestRepair_QueuedRebootAwaitsSlowBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("draining w-1")
		s.breakImage(":v1.13.7", model.ImageNeverReady)
		s.sign(s.cluster.c, nodeBody(s.machine("w-1"), schema.ActionReboot, ""), false, time.Hour)
		s.push("a reboot")
		s.awaitCluster("w-1 has booted")
		s.sleep(10 * time.Minute)
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("reboot"))
	})
}

func TestUpgrade_LeavesDeadWorkerBehind(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(s.machine("w-2").PowerOff)
		s.bump("v1.14.1", "v1.37.0")
		s.awaitCluster("w-2 is unreachable .*'ichor node remove w-2 --gone --cluster prod'; or raise spec.rollout.maxUnavailableWorkers")
		s.cluster.rollout = "maxUnavailableWorkers: 2"
		s.push("a higher limit")
		s.await("the others", func(*clusterstate.State) bool {
			return s.cluster.behind(s.machine("cp-1"))+s.cluster.behind(s.machine("w-1")) == ""
		})
		s.sleep(10 * time.Minute)
		objects, _ := s.synced()
		require.Contains(s.t, objects, "kube-proxy:v1.37.0")
		s.awaitCluster("w-2 is unreachable, and is upgraded when it returns")
		s.locked(s.machine("w-2").PowerOn)
		s.awaitUpgraded()
	})
}

func TestUpgrade_LoneWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("cp-1").Node.Taints = []string{"node-role.kubernetes.io/control-plane:NoSchedule"} })
		require.Contains(s.t, s.blockers("ichor node upgrade w-1"), "spec.rollout.drain.skipLoneWorker")
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		unschedulableControlPlanes(s)
		s.push("the upgrade")
		s.awaitCluster("spec.rollout.drain.skipLoneWorker")
		s.cluster.rollout = "drain: {skipLoneWorker: true}"
		unschedulableControlPlanes(s)
		s.push("the setting")
		s.awaitUpgraded()
		require.NotContains(s.t, s.journal("evict"), "evict w-1")
		s.promptly(s.typed("ichor node reboot w-1"))
	}, unschedulableControlPlanes)
}

func TestUpgrade_StopsIfCallsTimeOut(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() {
			s.machine("w-1").Inject(model.Fault{Method: "ApplyConfiguration", Kind: model.DropEffect, Times: 100})
		})
		s.bump("v1.13.6", "v1.36.3")
		s.awaitCluster("^UpgradeStopped: .*w-1 did not accept the kubelet image in 3 attempts")
		require.Nil(s.t, s.state().Lock)
		s.locked(s.machine("w-1").ClearFaults)
		s.awaitUpgraded()
	})
}

func TestUpgrade_LateWorkerIsToldItsOwnVersion(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(s.machine("w-1").PowerOff)
		for _, version := range []string{"v1.13.6", "v1.14.1"} {
			s.bump(version, "v1.35.2")
			s.await(version, func(state *clusterstate.State) bool { return s.machine("cp-1").Version == version && state.Lock == nil })
		}
		s.locked(s.machine("w-1").PowerOn)
		s.awaitCluster("^VersionGap: .*set spec.talosVersion of TalosMachine w-1 to a v1.13 release")
	}, startingAt("v1.12.6", "v1.35.2"))
}

// A try can expire between the gate's read of the configs and the call that stages the next one.
func TestRollout_OwnStagedConfigIsNeverForeign(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.pushReboot()
		s.awaitStatus("cp-1", "^RebootRequired")
		s.locked(func() { s.machine("cp-1").Active = driftOf(s.machine("cp-1").Active) })
		s.cluster.reboots = "automatic"
		s.push("automatic reboots")
		s.awaitReady()
	}, manualReboots)
}

func TestRemove_SendsNoConfigToARemovedMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.want(s.cluster, "w-2", schema.RoleWorker, false)
		s.locked(func() { s.hosts[0].link(s.machine("w-2").IP).mode = "refused" })
		s.cluster.machines["w-2"].approved = true
		s.push("w-2")
		removal := s.sign(s.cluster.c, nodeBody(s.machine("w-2"), schema.ActionRemove, "    confirm: w-2\n"), true, time.Hour)
		s.push("its removal")
		s.heal()
		s.awaitOperation(removal, clusterstate.OperationCompleted)
		s.sleep(10 * time.Minute)
		require.False(s.t, s.machine("w-2").Configured())
	})
}

func TestAgent_EmptyCacheAndUndecodableCluster(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.fleet.bad["clusters/prod/cluster.yaml"] = "kind: ["
		s.hosts[0].process.kill("and loses its cache")
		s.locked(func() { s.hosts[0].good = "" })
		s.push("a broken cluster")
		require.True(s.t, s.until(time.Hour, func() bool { return s.state().Revision.Refused != nil }))
		require.Equal(s.t, s.hosts[0].process.id, s.state().Writer.ID)
	})
}

func TestRepair_PrecedesRemovalOfSurplusMembers(t *testing.T) {
	t.Parallel()
	play(t, 5, 0, func(s *scenario) {
		s.cluster.count = 3
		s.remove(s.cluster, s.machine("cp-5"))
		s.remove(s.cluster, s.machine("cp-4"))
		s.locked(func() { s.patchByHand(s.machine("cp-2"), apiServerFlag(model.FlagStopsAPIServer)) })
		s.push("two removals")
		s.await("the removals", func(state *clusterstate.State) bool {
			return state.Machines["cp-4"].Removed && state.Machines["cp-5"].Removed
		})
		require.Empty(s.t, s.having(model.FlagStopsAPIServer))
	})
}
