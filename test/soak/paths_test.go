package soak

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

const (
	signedKubelets = "machine: {kubelet: {extraArgs: {rotate-server-certificates: 'true'}}}\n"
	// dhcpPatch could give a machine another address, so only a try shows which it has.
	dhcpPatch = "---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n"
)

// pathMistake leaves a machine healthy from the inside.
type pathMistake struct {
	name, cause string
	make        func(*scenario)
}

func spoilWith(mistake string) func(*scenario) {
	return func(s *scenario) { s.cluster.spoiled = mistake }
}

func withPatch(patch string) func(*scenario) {
	return func(s *scenario) { s.fleet.bad["clusters/prod/all.yaml"] = s.cluster.patch() + "---\n" + patch }
}

var pathMistakes = []pathMistake{
	{"a mistyped endpoint", "https://" + model.MistypedEndpoint + ":6443 does not", spoilWith(spoilsEndpoint)},
	{spoilsKubelet, "port 10250", spoilWith(spoilsKubelet)},
	{"no approver", "has no serving certificate", func(s *scenario) {
		s.locked(func() { s.cluster.c.ApproverDown = true })
		s.fleet.bad["clusters/prod/all.yaml"] = s.cluster.patch() + "  kubelet: {extraArgs: {rotate-server-certificates: 'true'}}\n"
	}},
	{"a wrong node IP subnet", "nodeIP.validSubnets matches none of the machine's addresses", func(s *scenario) {
		s.fleet.bad["clusters/prod/all.yaml"] = s.cluster.patch() + "  kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}\n" + dhcpPatch
	}},
}

var drivers = map[string]func(*scenario){"agent": func(*scenario) {}, "apply": withoutAgent}

// outcome returns the status once the newest commit has succeeded or failed.
func (s *scenario) outcome() *status.ClusterStatus {
	s.t.Helper()
	if s.noAgent {
		return s.apply(nil)
	}
	s.settled(s.w.git.Tip())
	return s.read()
}

func (s *scenario) requireResult(result clusterstate.Result) *status.ClusterStatus {
	s.t.Helper()
	c := s.outcome()
	require.Equal(s.t, result, c.Sync.Result, "%s: %s", c.Sync.Reason, c.Sync.Message)
	return c
}

// storedConfigs returns the digests of the configs that the machines would boot.
func (s *scenario) storedConfigs() (digests []string) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			digests = append(digests, m.Persistent.Digest)
		}
	})
	return digests
}

func TestPaths_MistakeStopsAtItsFirstMachine(t *testing.T) {
	t.Parallel()
	for _, mistake := range pathMistakes {
		for driver, setup := range drivers {
			for mode, reboots := range map[string]bool{"live": false, "with a reboot": true} {
				if reboots && strings.Contains(mistake.cause, "validSubnets") {
					continue // It is refused instead.
				}
				t.Run(mistake.name+"/"+driver+"/"+mode, func(t *testing.T) {
					t.Parallel()
					play(t, 3, 1, func(s *scenario) {
						s.requireResult(clusterstate.ResultSuccess)
						before := s.storedConfigs()
						if reboots {
							s.cluster.reboot++
						}
						mistake.make(s)
						s.push(mistake.name)
						c := s.requireResult(clusterstate.ResultFailure)
						require.Contains(s.t, c.Sync.Message, mistake.cause)
						if !s.noAgent {
							s.awaitRollback()
						}
						require.Equal(s.t, before, s.storedConfigs())
						require.Empty(s.t, s.calls("config-confirm"))
						changed := strings.Join(append(s.calls("config-try"), s.calls("config-stage")...), " ")
						require.Regexp(s.t, `^(cp-1 ?)+$|^(cp-2 ?)+$|^(cp-3 ?)+$`, changed)
						s.judgeNextBoot()
					}, setup, unreported) // The monitor does not know that these configs are harmful.
				})
			}
		}
	}
}

func TestPaths_SecondMistakeIsCaughtToo(t *testing.T) {
	t.Parallel()
	for driver, setup := range drivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.requireResult(clusterstate.ResultSuccess)
				s.cluster.spoiled = spoilsEndpoint
				for range 2 {
					s.pushLive()
					s.requireResult(clusterstate.ResultFailure)
				}
				require.Empty(s.t, s.calls("config-confirm"))
			}, setup, unreported)
		})
	}
}

func TestPaths_PlannedMoveSucceeds(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(*scenario){
		"to a load balancer": func(s *scenario) { s.cluster.changeEndpoint("10.0.1.99") },
		"to a control plane": func(s *scenario) { s.cluster.changeEndpoint(s.machine("cp-3").IP) },
		"to a name that a server lacks": func(s *scenario) {
			s.locked(func() { s.cluster.c.EndpointNames = map[string]string{"api.example.com": s.machine("cp-3").IP} })
			s.cluster.changeEndpoint("api.example.com")
		},
		"to a new virtual IP": func(s *scenario) {
			s.locked(func() { s.cluster.c.ReserveVIP("10.0.1.77") })
			s.cluster.changeEndpoint("10.0.1.77")
			s.fleet.bad["clusters/prod/controlplane.yaml"] = s.cluster.controlPlanePatch() + "---\n" + fleettest.VIPPatch("10.0.1.77", "eth0")
		},
	} {
		for driver, setup := range drivers {
			t.Run(name+"/"+driver, func(t *testing.T) {
				t.Parallel()
				play(t, 3, 1, func(s *scenario) {
					s.requireResult(clusterstate.ResultSuccess)
					move(s)
					s.push("a new endpoint")
					s.requireResult(clusterstate.ResultSuccess)
					require.Len(s.t, s.calls("config-confirm"), 4)
				}, setup, unreported)
			})
		}
	}
}

func TestPaths_VirtualIPIsRenumbered(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.locked(func() { s.cluster.c.ReserveVIP("10.0.1.77") })
		s.cluster.changeEndpoint("10.0.1.77")
		s.push("a new virtual IP")
		s.requireResult(clusterstate.ResultSuccess)
		require.Len(s.t, s.calls("config-try"), 4)
	}, asReference)
}

func TestPaths_OneThatNeverWorkedBlocksNothing(t *testing.T) {
	t.Parallel()
	for driver, setup := range drivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.requireResult(clusterstate.ResultSuccess)
				s.sleep(6 * time.Minute)
				s.pushLive()
				s.requireResult(clusterstate.ResultSuccess)
				s.sleep(6 * time.Minute)
				c := s.outcome()
				require.Len(s.t, c.Problems, 1)
				require.Equal(s.t, "KubeletUnreachable", c.Problems[0].Reason)
				require.True(s.t, hasCondition(s.state(), "w-1", "KubeletUnreachable"))

				s.cluster.spoiled = ""
				s.push("the kubelet's port")
				require.Empty(s.t, s.requireResult(clusterstate.ResultSuccess).Problems)
			}, setup, unreported, spoilWith(spoilsKubelet), func(s *scenario) { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		})
	}
}

func TestPaths_EarlierFaultIsNotBlamed(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commit(signedKubelets)
		s.requireResult(clusterstate.ResultSuccess)
		s.locked(func() { s.machine("w-1").KubeletFiltered = true })
		s.commit(signedKubelets + dhcpPatch)
		s.requireResult(clusterstate.ResultSuccess)
	}, unreported)
}

func TestPaths_LossCanBeAllowed(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.spoiled = spoilsEndpoint
		s.allowLostPath()
		s.push("an endpoint that the agent has no route to")
		s.requireResult(clusterstate.ResultSuccess)

		// The product lets it pass, so the monitor's own rule must object.
		s.judgeNextBoot()
		s.locked(func() {
			require.Len(s.t, s.w.monitor.breaches, 1)
			require.Equal(s.t, ruleNextBoot, s.w.monitor.breaches[0].rule)
			s.w.monitor.broken = nil
		})
	}, unreported)
}

func TestPaths_MissingServingCertificateIsReportedUntilItArrives(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		require.Contains(s.t, s.problemsAfter(3*time.Minute), "KubeletUnreachable")
		require.Contains(s.t, s.read().Problems[0].Remedy, "install an approver")
		s.locked(func() { s.cluster.c.ApproverDown = false })
		require.Equal(s.t, "Healthy", s.problems())
	}, asReference, func(s *scenario) { s.cluster.c.ApproverDown = true })
}

func (s *scenario) problemsAfter(wait time.Duration) string {
	s.sleep(wait)
	return s.problems()
}

func TestPaths_IdleAgentChecksEachKubeletEveryFiveMinutes(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.sleep(5 * time.Minute)
		s.locked(func() { s.cluster.c.KubeletChecks = 0 })
		s.sleep(time.Hour)
		s.locked(func() {
			require.LessOrEqual(s.t, s.cluster.c.KubeletChecks, 5*12)
			require.GreaterOrEqual(s.t, s.cluster.c.KubeletChecks, 5*10)
		})
	})
}

func TestNextBoot_VisibleMistakeIsRefused(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ file, patch, cause string }{
		"node IP":      {"all.yaml", "machine: {kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}}", "nodeIP.validSubnets matches none of the machine's addresses (10.0.1."},
		"etcd":         {"controlplane.yaml", "cluster: {etcd: {advertisedSubnets: [10.50.0.0/24]}}", "etcd.advertisedSubnets matches none"},
		"a virtual IP": {"controlplane.yaml", fleettest.VIPPatch("10.0.1.77", "eth7"), "has no link eth7; it cannot serve the virtual IP"},
	} {
		for driver, setup := range drivers {
			t.Run(name+"/"+driver, func(t *testing.T) {
				t.Parallel()
				play(t, 1, 1, func(s *scenario) {
					s.requireResult(clusterstate.ResultSuccess)
					s.locked(func() { s.machine("cp-1").Links = []string{"eth0"} })
					base, _ := schema.Load(s.fleet.tree(), []string{"."})
					before := s.storedConfigs()
					s.commitFile(test.file, test.patch)
					report := s.livePlan(base)
					var text strings.Builder
					require.NoError(s.t, report.WriteText(&text))
					require.Contains(s.t, text.String(), test.cause)
					require.True(s.t, report.Refused, text.String())

					c := s.requireResult(clusterstate.ResultFailure)
					require.Equal(s.t, "ChangeRefused", c.Sync.Reason)
					require.Contains(s.t, c.Sync.Message, test.cause)
					require.Equal(s.t, before, s.storedConfigs())
					require.Empty(s.t, s.calls("config-try"))
				}, setup, unreported)
			})
		}
	}
}

func TestNextBoot_MistakeOfAnEarlierCommitIsNamedAndRepaired(t *testing.T) {
	t.Parallel()
	for name, boots := range map[string]bool{"before a boot": false, "after a boot": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				w := s.machine("w-1")
				s.cluster.paused = "w-1"
				s.push("a pause")
				s.sleep(2 * time.Minute)
				s.locked(func() {
					s.patchByHand(w, s.cluster.nodeIPPatch("10.50.0.0/24"))
					if boots {
						w.PowerCycle()
					}
				})
				s.sleep(5 * time.Minute)
				s.locked(func() { require.Equal(s.t, !boots, w.KubeletWorks()) })
				require.Contains(s.t, s.read().Problems[0].Cause, "nodeIP.validSubnets")

				s.cluster.paused = ""
				s.push("the end of the pause")
				s.requireResult(clusterstate.ResultSuccess)
				require.Empty(s.t, s.calls("reboot"))
				s.judgeNextBoot()
			}, unreported)
		})
	}
}

func TestNextBoot_TimeServerMustAnswer(t *testing.T) {
	t.Parallel()
	for driver, setup := range drivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.requireResult(clusterstate.ResultSuccess)
				s.commit("machine: {time: {servers: [" + model.DeadTimeServer + "]}}")
				require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "none of its time servers answers")
				require.Equal(s.t, []string{"cp-1"}, s.calls("config-try"))
				require.Empty(s.t, s.calls("config-confirm"))

				s.commit("machine: {time: {servers: [" + model.DeadTimeServer + ", time.example.com]}}")
				s.requireResult(clusterstate.ResultSuccess)
				s.commit("machine: {time: {servers: [" + model.DeadTimeServer + "], disabled: true}}")
				s.requireResult(clusterstate.ResultSuccess)
			}, setup, unreported)
		})
	}
}

func TestPaths_MistakeStopsHoweverItBoots(t *testing.T) {
	t.Parallel()
	for way, boot := range map[string]func(*scenario){
		"with an upgrade": upgradeTalos,
		"with a signed reboot": func(s *scenario) {
			manualReboots(s)
			s.push("manual reboots")
			s.sleep(5 * time.Minute)
			s.signAction("reboot", "cp-1", "")
		},
		"before another commit": func(s *scenario) {
			s.push("a reboot")
			s.await("a reboot", func(*clusterstate.State) bool { return s.anyBooted() })
			s.sleep(5 * time.Minute)
			s.pushLive()
		},
	} {
		for _, mistake := range []string{spoilsEndpoint, spoilsKubelet} {
			t.Run(mistake+"/"+way, func(t *testing.T) {
				t.Parallel()
				play(t, 3, 1, func(s *scenario) {
					s.cluster.spoiled = mistake
					s.cluster.reboot++
					boot(s)
					s.sleep(70 * time.Minute)
					c := s.read()
					require.NotEqual(s.t, clusterstate.ResultSuccess, c.Sync.Result)
					require.Regexp(s.t, "10250|"+model.MistypedEndpoint, fmt.Sprint(c.Problems))
					require.Len(s.t, slices.Compact(s.calls("reboot")), 1)
				}, unreported)
			})
		}
	}
}

// anyBooted reports whether a machine runs the file of a change with a reboot.
func (s *scenario) anyBooted() bool {
	return slices.ContainsFunc(s.cluster.c.Machines, func(m *model.Machine) bool { return m.Active.Has("permissions") })
}

func TestPaths_WorkerWaitsForANewVirtualIP(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		manualReboots(s)
		s.locked(func() { s.cluster.c.ReserveVIP("10.0.1.77") })
		s.cluster.changeEndpoint("10.0.1.77")
		s.commitFile("controlplane.yaml", fileWith("other")+"\n---\n"+fleettest.VIPPatch("10.0.1.77", "eth0"))
		s.sleep(30 * time.Minute)
		require.Empty(s.t, s.calls("config-try"))
		require.NotContains(s.t, fmt.Sprint(s.read().Problems), "Stalled")
		s.signAction("reboot", "cp-1", "")
		s.requireResult(clusterstate.ResultSuccess)
	}, unreported)
}

func TestPaths_OneLostCheckIsNoProblem(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(10 * time.Minute)
		s.hosts[0].process.kill("for a restart")
		var checks int
		s.locked(func() { s.machine("cp-1").KubeletFiltered, checks = true, s.cluster.c.KubeletChecks })
		s.await("a check", func(*clusterstate.State) bool { return s.cluster.c.KubeletChecks > checks })
		s.locked(func() { s.machine("cp-1").KubeletFiltered = false })
		require.Equal(s.t, "Healthy", s.problems())
	}, unreported)
}

func TestNextBoot_ExistingMistakeIsNotBooted(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		// The machines run the mistake, and Git still has it.
		s.hosts[0].process.kill("for an earlier release")
		s.cluster.spoiled = spoilsNodeIP
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				s.patchByHand(m, s.cluster.nodeIPPatch("10.50.0.0/24"))
			}
		})
		changeWithReboot(s)
		s.sleep(time.Hour)
		require.Equal(s.t, "ChangeRefused", s.read().Sync.Reason)
		require.Empty(s.t, s.calls("config-stage"))

		s.cluster.spoiled = ""
		s.push("the correction")
		s.requireResult(clusterstate.ResultSuccess)
	}, unreported)
}
