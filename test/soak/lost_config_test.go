package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

// loseConfig starts machines without their configs, and returns a check that they still have their etcd data.
func (s *scenario) loseConfig(names ...string) (requireKept func()) {
	var etcd *model.Etcd
	members := map[string]uint64{}
	s.locked(func() {
		etcd = s.machine("cp-1").Etcd
		for _, name := range names {
			m := s.machine(name)
			members[name] = m.Member
			m.LoseConfig()
			m.TouchedAt = time.Now()
		}
	})
	s.sleep(3 * time.Minute)
	return func() {
		s.t.Helper()
		require.Empty(s.t, s.calls("wipe-disks"))
		require.Empty(s.t, s.calls("reset-ephemeral"))
		s.locked(func() {
			require.Same(s.t, etcd, s.machine("cp-1").Etcd)
			for name, member := range members {
				require.True(s.t, s.machine(name).Configured(), name)
				require.Equal(s.t, member, s.machine(name).Member, name)
			}
		})
	}
}

func (d *day) setConfigLost(on bool) {
	if on {
		d.loseConfig(d.shape.spare)
	}
}

func TestLostConfig_ApprovalKeepsTheData(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		controlPlanes int
		lost          []string
	}{
		"the only control plane": {1, []string{"cp-1"}},
		"a worker":               {1, []string{"w-1"}},
		"one member of three":    {3, []string{"cp-2"}},
		"the majority":           {3, []string{"cp-2", "cp-3"}},
		"every machine":          {3, []string{"cp-1", "cp-2", "cp-3", "w-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withAndWithoutAgent(t, test.controlPlanes, 1, func(r *reader) {
				requireKept := r.loseConfig(test.lost...)
				_, status := r.look()
				require.NotRegexp(r.t, "ichor (restore|node reclaim|cluster bootstrap)", status)
				r.able["check its console"] = func() {}
				r.repair()
				requireKept()
			})
		})
	}
}

func TestLostConfig_PlanKeepsTheData(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.apply(nil)
		s.loseConfig("cp-1")
		s.approveNow(s.machine("cp-1"))
		plan := s.applyPlanText()
		require.Contains(s.t, plan, "cp-1 gets its config again, and keeps its data")
		require.NotRegexp(s.t, "NotBootstrapped|restore", plan)
	}, withoutAgent)
}

// Git's version would skip the upgrade's snapshot and checks.
func TestLostConfig_KeepsItsKubernetesVersion(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitReady()
		ran := s.state().Machines["cp-1"].Kubernetes
		s.loseConfig("cp-1")
		s.bump("v1.13.6", "v1.36.3")
		s.approveNow(s.machine("cp-1"))
		require.True(s.t, s.until(10*time.Minute, func() (configured bool) {
			s.locked(func() { configured = s.machine("cp-1").Configured() })
			return configured
		}))
		s.locked(func() { require.True(s.t, strings.HasSuffix(s.machine("cp-1").Persistent.Images.APIServer, ran)) })
		s.requireSuccess()
	})
}

func TestLostConfig_FormerMemberIsRefused(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitReady()
		s.loseConfig("cp-3")
		s.locked(func() { s.machine("cp-1").Etcd.Remove(s.machine("cp-3").Member) })
		s.approveNow(s.machine("cp-3"))
		s.await("the refusal", func(state *clusterstate.State) bool {
			return readout.Of(state.Machines["cp-3"].Ready).Reason == "DiskRefused"
		})
		s.locked(func() { require.False(s.t, s.machine("cp-3").Configured()) })
	})
}

func TestLostConfig_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a config for a machine that kept its data", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 0, func(s *scenario) {
			s.awaitReady()
			requireKept := s.loseConfig("cp-1")
			first := s.hosts[0].process
			killAtEffect(first, n)
			s.approveNow(s.machine("cp-1"))
			s.await("the crash or the return", func(state *clusterstate.State) bool {
				killed = first.isDead()
				return killed || readout.Of(state.Ready).Status
			})
			s.awaitReady()
			requireKept()
		})
		return killed
	})
}

func TestLostConfig_ReclaimSaysWhatItDestroys(t *testing.T) {
	t.Parallel()
	for controlPlanes, warning := range map[int]string{1: "DESTROYS THE ONLY ETCD", 3: "cp-1 is an etcd member"} {
		play(t, controlPlanes, 0, func(s *scenario) {
			s.loseConfig("cp-1")
			op := &schema.TalosOperation{}
			op.Spec.ClusterRef.Name = "prod"
			op.Spec.Kind = schema.OperationNode
			op.Spec.Node = &schema.NodeOperation{Action: schema.ActionReclaim, MachineRef: schema.MachineRef{Name: "cp-1", UUID: s.machine("cp-1").UUID},
				Reclaim: &schema.Reclaim{Mode: schema.ReclaimMaintenance, Disks: []schema.ReclaimDisk{{Erase: []string{"partition EPHEMERAL xfs 1"}}}}}
			fleet, _ := schema.Load(s.fleet.tree(), []string{"."})
			warnings := strings.Join(opplan.DescribeOperation(forecast.ClusterOf(fleet, "prod", ""), s.state(), op).Warnings, "\n")
			require.Contains(s.t, warnings, warning)
			require.Contains(s.t, warnings, "to keep the data, run 'ichor approve cp-1 --cluster prod --push'")
		})
	}
}

func TestLostConfig_FormerControlPlaneStopsABootstrap(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.loseConfig("cp-3")
		s.eraseEtcd("cp-1", "cp-2")
		s.locked(func() { s.want(s.cluster, "cp-4", schema.RoleControlPlane, true) })
		s.deleteFile("cp-3")
		s.sleep(35 * time.Minute) // Discovery forgets it.
		paused := s.awaitOperation(s.typed("ichor cluster bootstrap cp-1"), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(paused.Message), "cp-3 was last seen as an etcd member")
		require.Equal(s.t, 1, s.etcdCount())
	}, unreported)
}

func TestLostConfig_LostStateWithoutABackup(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.loseConfig("cp-1")
		s.switchComputer()
		s.approveNow(s.machine("cp-1"))
		s.awaitStatus("cp-1", "^DiskRefused")
		require.Equal(s.t, clusterstate.OriginNew, s.state().Origin)
		require.Regexp(s.t, "a-machine-has-lost-its-config.*ichor node reclaim", s.shownRemedies())
	}, withoutAnyBackup, unreported)
}

func TestLostConfig_DuringARotation(t *testing.T) {
	t.Parallel()
	for _, authority := range []secretbundle.Authority{secretbundle.AuthorityTalos, secretbundle.AuthorityKubernetes} {
		for _, phase := range []clusterstate.RotationPhase{clusterstate.RotationAccept, clusterstate.RotationIssue, clusterstate.RotationDrop} {
			t.Run(string(authority)+"/"+string(phase), func(t *testing.T) {
				t.Parallel()
				play(t, 1, 1, func(s *scenario) {
					name := s.signRotation(s.cluster, authority)
					s.awaitTurn(phase, "w-1")
					requireKept := s.loseConfig("cp-1")
					s.sleep(15 * time.Minute)
					s.approveNow(s.machine("cp-1"))
					s.sleep(10 * time.Minute)
					requireKept()
					if op := s.operationNamed(name); op.Phase == clusterstate.OperationPaused {
						s.control(s.cluster, op, true, "")
					}
					s.awaitRotated(name)
				}, unreported)
			})
		}
	}
}

// The config in Git has passed none of the checks of a rollout.
func TestLostConfig_GetsNoRefusedOrFailedChange(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ patch, setting string }{
		"refused": {"cluster: {network: {serviceSubnets: [10.97.0.0/16]}}", "10.97.0.0/16"},
		"failed":  {fileWith(model.SettingStopsBoot), model.SettingStopsBoot},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 0, func(s *scenario) {
				s.commit(test.patch)
				s.sleep(40 * time.Minute)
				requireKept := s.loseConfig("cp-1")
				s.approveNow(s.machine("cp-1"))
				s.sleep(20 * time.Minute)
				requireKept()
				s.locked(func() {
					require.NotContains(s.t, string(s.machine("cp-1").Persistent.Bytes), test.setting)
					require.Equal(s.t, model.StageRunning, s.machine("cp-1").Stage)
				})
			})
		})
	}
}

func TestLostConfig_PlanCoversAnAppliedChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.apply(nil)
		s.loseConfig("cp-1")
		s.commit(fileWith("valid"))
		s.apply(nil)
		s.approveNow(s.machine("cp-1"))
		require.Contains(s.t, s.applyPlanText(), "for the changes since its earlier config")
		s.apply(nil)
		require.False(s.t, s.stopped)
		require.Equal(s.t, []string{"cp-1"}, s.having("valid"))
	}, withoutAgent)
}

// No commit that the agent searches renders the lost config in these cases.
func TestLostConfig_FallsBackToTheLastSuccess(t *testing.T) {
	t.Parallel()
	const subnet = "10.97.0.0/16"
	const refused = "cluster: {network: {serviceSubnets: [" + subnet + "]}}"
	for name, lose := range map[string]func(*scenario){
		"many commits": func(s *scenario) {
			s.commit(refused)
			s.sleep(5 * time.Minute)
			for range 201 {
				s.push("unrelated")
			}
			s.sleep(5 * time.Minute)
			s.loseConfig("cp-1")
		},
		"a rotation": func(s *scenario) {
			s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
			s.awaitTurn(clusterstate.RotationIssue, "cp-1")
			s.loseConfig("cp-1")
			s.commit(refused)
			s.sleep(25 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.requireSuccess()
				lose(s)
				s.approveNow(s.machine("cp-1"))
				s.restartAgent()
				s.sleep(15 * time.Minute)
				s.locked(func() {
					require.True(s.t, s.machine("cp-1").Configured())
					require.NotContains(s.t, string(s.machine("cp-1").Persistent.Bytes), subnet)
				})
			}, unreported)
		})
	}
}
