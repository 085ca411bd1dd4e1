package soak

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/validate"
)

// unguardedNodes sends each dry run that a plan asks for.
type unguardedNodes struct{ model.Client }

func (n unguardedNodes) DryRun(ctx context.Context, target talos.Target, _ string, config []byte, staged bool) error {
	mode := talos.ApplyTry
	if staged {
		mode = talos.ApplyStaged
	}
	return n.Session(n.Cluster.Machine(target.Name)).DryRun(ctx, talos.ApplyRequest{Config: config, Mode: mode})
}

func TestLivePlan_LeavesTheTimerOfATry(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m, nodes := s.machine("cp-1"), unguardedNodes{model.Client{Cluster: s.cluster.c.Cluster}}
		s.pauseCluster()
		// After a boot, Talos shows no stored config that would reveal the try.
		tryByHand := func() {
			s.locked(m.PowerCycle)
			s.sleep(5 * time.Minute)
			s.locked(func() {
				before := m.Active
				s.patchByHand(m, kubeletFlag("tried"))
				tried := m.Active
				m.Active, m.Persistent, m.PersistentShown = before, before, false
				m.ResumeTry(tried, time.Now().Add(time.Minute))
			})
		}
		dryRun := func(patch string, outcome plan.Outcome) string {
			s.fleet.bad = map[string]string{"clusters/prod/all.yaml": patch}
			fleet, _ := schema.Load(s.fleet.tree(), []string{"."})
			report, err := plan.Of(s.t.Context(), plan.Change{Proposed: fleet}, plan.Options{Now: time.Now(), Identities: s.keys.Identities,
				Look: &plan.Look{Nodes: func(*secretbundle.Bundle) plan.Nodes { return nodes }}})
			require.NoError(s.t, err)
			require.Equal(s.t, outcome, report.Clusters[0].Machines[0].Outcome)
			return report.Clusters[0].Machines[0].Live.DryRun
		}

		tryByHand()
		require.Equal(s.t, "ok", dryRun(kubeletFlag("valid"), plan.OutcomeLive))
		require.Equal(s.t, "refused", dryRun(kubeletFlag(model.SettingRefused), plan.OutcomeLive))
		require.Equal(s.t, "not-sent", dryRun(fileWith("valid"), plan.OutcomeReboot))
		require.Empty(s.t, m.LoggedConfigs)
		require.NotEmpty(s.t, s.having("tried"))
		s.sleep(2 * time.Minute)
		require.Empty(s.t, s.having("tried"))

		tryByHand()
		require.NoError(s.t, nodes.DryRun(s.t.Context(), talos.Target{Name: m.Name}, "", m.Active.Bytes, true))
		s.sleep(2 * time.Minute)
		require.NotEmpty(s.t, s.having("tried"), "a staged dry run stops the timer")
	})
}

func TestLivePlan_NamesAFailingMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.patchOnly(fileWith(model.SettingStopsBoot), "w-1", "w-2")
		s.push("a bad patch")
		s.await("the boot", func(*clusterstate.State) bool { return s.machine("w-1").Active.Has(model.SettingStopsBoot) })
		s.sleep(3 * time.Minute)
		fleet, _ := schema.Load(s.fleet.tree(), []string{"."})
		report, err := plan.Of(s.t.Context(), plan.Change{Proposed: fleet}, plan.Options{Now: time.Now(), Identities: s.keys.Identities,
			Look: &plan.Look{Nodes: func(*secretbundle.Bundle) plan.Nodes {
				return unguardedNodes{model.Client{Cluster: s.cluster.c.Cluster}}
			}}})
		require.NoError(s.t, err)
		require.Contains(s.t, strings.Join(report.Clusters[0].Notes, "\n"), "w-1 is not healthy")
	})
}

// livePlan plans the fleet's files against the machines, with the findings of a change from base, which may be nil.
func (s *scenario) livePlan(base *schema.Fleet) *plan.Report {
	s.t.Helper()
	fleet, _ := schema.Load(s.fleet.tree(), []string{"."})
	rendering, err := validate.RenderChange(base, fleet, s.keys.Identities, nil)
	require.NoError(s.t, err)
	client := model.Client{Cluster: s.cluster.c.Cluster}
	look := &plan.Look{
		Nodes: func(*secretbundle.Bundle) plan.Nodes { return unguardedNodes{client} },
		Kubernetes: func(*secretbundle.Bundle, []string) (gate.Kubernetes, error) {
			return model.Kubernetes{Client: client}, nil
		},
	}
	report, err := plan.Of(s.t.Context(), plan.Change{Base: base, Proposed: fleet, Findings: rendering.Findings},
		plan.Options{Now: time.Now(), Identities: s.keys.Identities, Look: look})
	require.NoError(s.t, err)
	return report
}

func (s *scenario) liveNotes() string { return strings.Join(s.livePlan(nil).Clusters[0].Notes, "\n") }

func TestLivePlan_ApprovedIsNotInstalled(t *testing.T) {
	t.Parallel()
	for _, installed := range []bool{false, true} {
		play(t, 1, 0, func(s *scenario) {
			base, _ := schema.Load(s.fleet.tree(), []string{"."})
			s.cluster.stateKeys = []string{nodeKey}
			report := s.livePlan(base)
			require.Equal(t, installed, report.Refused)
			require.Contains(t, report.Findings[0].Message, "'ichor approve MACHINE'")
		}, unreported, func(s *scenario) {
			s.noAgent = !installed
			s.unready = !installed
		})
	}
}

func TestLivePlan_NamesADowngradeAndALaterHold(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			s.want(s.cluster, "w-1", schema.RoleWorker, true)
			s.machine("w-1").Version = "v1.13.9"
		})
		notes := s.liveNotes()
		require.Contains(t, notes, "w-1: the install downgrades the booted Talos v1.13.9 to v1.13.6")
		require.Contains(t, notes, "cp-1: the next upgrade is held, because the machine runs on nocloud")
	}, onNoCloud, unreported)
}

func TestLivePlan_DoesNotCallAStartingMachineFailed(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		m := s.machine("cp-1")
		s.locked(func() {
			m.Misread = func(o *talos.Observation) {
				if o.TalosVersion == "v1.13.7" {
					o.Stage = "running"
					o.StaticPods = []talos.StaticPod{{Name: string(render.APIServer)}}
				}
			}
		})
		s.bump("v1.13.7", "v1.36.2")
		s.await("the boot", func(*clusterstate.State) bool { return m.Version == "v1.13.7" && m.Serves() })
		report, err := s.w.planApply(s.t.Context(), s.cluster.c, s.w.git.Tip())
		require.NoError(t, err)
		notes := strings.Join(report.Clusters[0].Notes, "\n")
		require.Equal(t, "cp-1 is uncordoned", report.Clusters[0].Steps[0].Sentence, "it needs no repair")
		require.NotContains(t, notes, "--allow-downgrade")
		require.Contains(t, notes, "these steps assume that it recovers")
		require.Len(t, report.Clusters[0].Reboots, 1, "the worker's")
	}, unreported)
}

// applyPlanText returns the plan that 'ichor apply' would print now.
func (s *scenario) applyPlanText() string {
	s.t.Helper()
	report, err := s.w.planApply(s.t.Context(), s.cluster.c, s.w.git.Tip())
	require.NoError(s.t, err)
	var text strings.Builder
	require.NoError(s.t, report.WriteText(&text))
	return text.String()
}

func TestLivePlan_DoesNotCallAStartingConfigFailed(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"reboot":     func(s *scenario) { s.commit(fileWith("good")) },
		"try":        func(s *scenario) { s.commit(sysctl("vm.swappiness")) },
		"Kubernetes": func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				m := s.machine("cp-1")
				before := m.Active.Digest
				s.locked(func() {
					m.Misread = func(o *talos.Observation) {
						if m.Active != nil && m.Active.Digest != before {
							o.Stage = "running"
							o.StaticPods = []talos.StaticPod{{Name: string(render.APIServer)}}
						}
					}
				})
				change(s)
				s.await("the change", func(*clusterstate.State) bool { return m.Serves() && m.Active.Digest != before })
				s.sleep(10 * time.Second)

				text := s.applyPlanText()
				require.NotContains(s.t, text, "revert the commit")
				require.Contains(s.t, text, "kube-apiserver has not started")
			}, unreported)
		})
	}
}

func TestLivePlan_PredictsNoFailureAtAnyMomentOfABoot(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"config": func(s *scenario) { s.commit(fileWith("good")) },
		"Talos":  func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				change(s)
				s.awaitCallTo("reboot", "cp-2")
				for range 25 {
					s.sleep(3 * time.Second)
					text := s.applyPlanText()
					require.NotContains(s.t, text, "revert the commit")
				}
			}, unreported)
		})
	}
}
