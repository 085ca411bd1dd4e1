package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

const swappiness = "vm.swappiness"

// requireGoneWithin waits until only the named machines have a setting.
func (s *scenario) requireGoneWithin(limit time.Duration, setting string, except ...string) {
	s.t.Helper()
	gone := s.until(limit, func() bool { return slices.Equal(s.having(setting), except) })
	require.True(s.t, gone, "%v still have %s: %s", s.having(setting), setting, statetest.Message(s.state().Ready))
}

func TestReturn_PassesADeadWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.commitToWorkers(sysctl(swappiness))
		s.requireSuccess()
		s.die("w-3")
		s.sleep(3 * time.Minute)
		s.commit("")
		s.requireGoneWithin(10*time.Minute, swappiness, "w-3")

		s.sleep(2 * time.Minute)
		s.commitToWorkers(sysctl(swappiness))
		s.sleep(15 * time.Minute)
		require.Equal(s.t, []string{"w-3"}, s.having(swappiness), "the revert of a revert is a change")
		require.Contains(s.t, statetest.Message(s.state().Machines["w-1"].Ready), "w-3 is unreachable")
	})
}

func TestReturn_WaitsForTheQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(sysctl(swappiness))
		s.requireSuccess()
		s.die("cp-3")
		s.sleep(3 * time.Minute)
		s.commit("")
		s.sleep(15 * time.Minute)
		require.Len(s.t, s.having(swappiness), 3)
		require.Contains(s.t, statetest.Message(s.state().Machines["cp-1"].Ready), "only while etcd is healthy")
	})
}

// A return that fails is a failed change like any other.
func TestReturn_StopsAtItsFirstFailure(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(swappiness))
		s.requireSuccess()
		s.commit("")
		s.requireSuccess()
		s.commitToWorkers(sysctl(swappiness))
		s.requireSuccess()
		tries := len(s.calls("config-try"))
		for _, name := range s.workerNames() {
			m := s.machine(name)
			s.misreport(name, func() bool { return !m.Active.Has(swappiness) }, nodeNotReady)
		}
		s.commit("")
		s.awaitStatus("w-1", "^RolloutStopped")
		s.sleep(15 * time.Minute)
		require.Equal(s.t, []string{"w-1"}, s.calls("config-try")[tries:])
	}, unreported)
}

// closeTrustd gives the control plane a firewall that succeeds, and leaves each worker without a Talos API after its next boot.
func (s *scenario) closeTrustd() {
	s.allowLostPath()
	s.patchOnly(firewallWithout(fleettest.TrustdPort), "cp-1")
	s.push("a firewall without trustd's port")
}

func (s *scenario) openTrustd() {
	delete(s.fleet.bad, "clusters/prod/pool.yaml")
	delete(s.fleet.bad, "clusters/prod/machines/cp-1.yaml")
	s.push("the revert of the firewall")
}

func (s *scenario) lockedOut(name string) (locked bool) {
	s.locked(func() { locked = s.machine(name).LockedOut() })
	return locked
}

// workerReboots start work that reboots w-1 and then waits for it.
var workerReboots = map[string]func(*scenario){
	"signed reboot": func(s *scenario) { s.signAction("reboot", "w-1", "") },
	"rollout": func(s *scenario) {
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  patches: [{file: ../file.yaml}]\n"
		s.fleet.bad["clusters/prod/file.yaml"] = fileWith("valid")
		s.push("a file for w-1")
	},
	"upgrade": func(s *scenario) {
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  talosVersion: v1.13.7\n"
		s.push("a version for w-1")
	},
}

// revertBehind reverts the firewall while work waits for w-1, and calls arm just before.
func revertBehind(s *scenario, work func(*scenario), waited time.Duration, arm func()) {
	s.closeTrustd()
	s.requireSuccess()
	work(s)
	s.awaitCallTo("reboot", "w-1")
	s.sleep(waited)
	require.True(s.t, s.lockedOut("w-1"))
	arm()
	s.openTrustd()
	require.True(s.t, s.until(6*time.Minute, func() bool { return !s.lockedOut("w-1") }), statetest.Message(s.state().Ready))
	s.awaitReady()
	for _, op := range s.state().Operations {
		require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
	}
	require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	require.Empty(s.t, s.each(cordonOf))
	require.Equal(s.t, clusterstate.ResultSuccess, s.settleCommit().Result)
}

func TestReturn_OvertakesAWaitForAMachine(t *testing.T) {
	t.Parallel()
	for name, work := range workerReboots {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				revertBehind(s, work, 4*time.Minute, func() {
					require.Nil(s.t, s.state().LoneIntent(), "the Node has shown the reboot")
					require.Regexp(s.t, "Node (is|stays) Ready", statetest.Message(s.state().Machines["w-1"].Ready))
					require.NotContains(s.t, s.shownRemedies()+statetest.Message(s.state().Machines["w-1"].Ready), "--gone")
				})
			})
		})
		t.Run(name+" that has timed out", func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				revertBehind(s, work, 25*time.Minute, func() { require.NotContains(s.t, s.shownRemedies(), "--gone") })
			})
		})
		t.Run(name+" without a Ready Node", func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				w := s.machine("w-1")
				s.eachSecond(func() { w.Partitioned = w.LockedOut() })
				revertBehind(s, work, 4*time.Minute, func() { require.NotNil(s.t, s.state().LoneIntent()) })
			})
		})
	}
}

// The agent dies after it has stored the intent, so the next one must repeat the call.
func TestReturn_RetryOvertakesAnUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		first := s.hosts[0].process
		revertBehind(s, workerReboots["upgrade"], 4*time.Minute, func() { s.locked(func() { killAtEffect(first, 2) }) })
		require.Contains(s.t, s.hosts[0].process.log.String(), "the call had no effect")
	})
}

func TestReturn_OvertakesASignedUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		revertBehind(s, func(s *scenario) {
			workerReboots["upgrade"](s)
			s.awaitStatus("w-1", "^Ready")
			s.typed("ichor node upgrade w-1")
		}, 4*time.Minute, func() {})
	}, manualReboots)
}

// The user interrupts the run that waits for w-1, reverts the firewall, and runs 'ichor apply' again.
func TestReturn_OvertakesWithApply(t *testing.T) {
	t.Parallel()
	for name, work := range workerReboots {
		for _, waited := range []time.Duration{30 * time.Second, 3 * time.Minute} {
			t.Run(name+" after "+waited.String(), func(t *testing.T) {
				play(t, 1, 2, func(s *scenario) {
					s.requireApplied(clusterstate.ResultSuccess, "")
					s.closeTrustd()
					s.requireApplied(clusterstate.ResultSuccess, "")
					work(s)
					s.apply(func(p *process) {
						go func() {
							s.until(time.Hour, func() bool { return len(s.calls("reboot")) > 0 })
							s.sleep(waited)
							p.kill("by the user")
						}()
					})

					require.False(s.t, s.stopped)
					reverted := time.Now()
					s.openTrustd()
					require.NotContains(s.t, s.applyPlanText(), "--gone")
					s.requireApplied(clusterstate.ResultSuccess, "")
					require.False(s.t, s.stopped)
					require.Less(s.t, time.Since(reverted), 10*time.Minute)
					require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
				}, withoutAgent)
			})
		}
	}
}

func TestReturnOvertakes_AgentKilled(t *testing.T) {
	t.Parallel()
	for name, work := range workerReboots {
		killAtEachEffect(t, "a return behind a "+name, 2, func(s *scenario, arm func()) { revertBehind(s, work, 4*time.Minute, arm) })
	}
}

func TestReturn_OvertakesAFailedDrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.closeTrustd()
		s.requireSuccess()
		s.holdDrain("w-1")
		workerReboots["rollout"](s)
		s.awaitStatus("w-1", "^DrainFailed")
		s.openTrustd()
		s.requireGoneWithin(5*time.Minute, "portSelector")
		s.awaitStatus("w-1", "^DrainFailed")
		require.Equal(s.t, 1, s.cordonsOf("w-1"), "the failed drain is remembered")
	})
}

func TestReturn_GoesBeforeANewVersion(t *testing.T) {
	t.Parallel()
	versions := map[string]func(*scenario){
		"Kubernetes": func(s *scenario) { s.cluster.versions = versions{"v1.13.6", "v1.36.3"} },
		"schematic":  func(s *scenario) { s.setSchematic(model.Schematic{KernelArgs: []string{"quiet"}}) },
	}
	for version, raise := range versions {
		for change, patch := range map[string]string{"live": sysctl(swappiness), "reboot": fileWith(swappiness)} {
			t.Run(version+", "+change, func(t *testing.T) {
				play(t, 1, 2, func(s *scenario) {
					s.commitToWorkers(patch)
					s.requireSuccess()
					clear(s.fleet.bad)
					raise(s)
					s.push("a revert, and a new version")
					s.requireGoneWithin(20*time.Minute, swappiness)
					require.Empty(s.t, s.journal("install"))
					require.Equal(s.t, "v1.36.2", s.machine("cp-1").ServingRelease())
					s.requireSuccess()
				})
			})
		}
	}
}
