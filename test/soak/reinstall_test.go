package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

const reinstallCP2 = "ichor node remove cp-2 --then reboot"

// withAndWithoutAgent runs a script on a healthy cluster, in both ways of applying commits.
func withAndWithoutAgent(t *testing.T, controlPlanes, workers int, script func(*reader)) {
	for mode, setup := range map[string]func(*scenario){"agent": func(*scenario) {}, "no agent": withoutAgent} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			play(t, controlPlanes, workers, func(s *scenario) {
				r := &reader{scenario: s, able: map[string]func(){}}
				r.repair()
				script(r)
			}, setup)
		})
	}
}

// allowDelete commits the annotation. It lasts until the machine is approved again.
func (s *scenario) allowDelete(names ...string) {
	s.locked(func() {
		for _, name := range names {
			s.cluster.machines[name].allowsDelete = true
		}
	})
	s.push("allow-delete")
}

// complete runs a command that signs an operation, and waits for its result.
func (r *reader) complete(command string) {
	if r.noAgent {
		command += " --follow"
	}
	require.NoError(r.t, r.signAsPrinted(command))
}

func (s *scenario) requireMembers(count int) {
	s.t.Helper()
	s.locked(func() { require.Len(s.t, s.machine("cp-1").Etcd.Members, count) })
}

func TestReinstall_OneOfThreeControlPlanes(t *testing.T) {
	t.Parallel()
	withAndWithoutAgent(t, 3, 0, func(r *reader) {
		require.Contains(r.t, r.blockers(reinstallCP2), "to reinstall it, first commit the annotation ichor.maesh.dev/allow-delete: cp-2 on it")
		r.allowDelete("cp-2", "cp-3")
		r.look()
		r.complete(reinstallCP2)
		r.requireMembers(2)

		_, status := r.look()
		require.Contains(r.t, status, "ichor approve cp-2 --cluster prod --push")
		require.NotContains(r.t, status, "remov")
		second := r.blockers("ichor node remove cp-3 --then reboot")
		require.Contains(r.t, second, "leaves 1 approved control plane")
		require.NotContains(r.t, second, "annotation")

		r.approveNow(r.machine("cp-2"))
		r.repair()
		r.requireMembers(3)
		require.Empty(r.t, r.reasons)
		require.Equal(r.t, []string{"cp-2"}, r.calls("reset-machine"))
	})
}

func TestReinstall_NeedsAHealthyQuorum(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowDelete("cp-2")
		s.power(false, "cp-3")
		s.sleep(3 * time.Minute)
		op := s.awaitOperation(s.signAction("remove", "cp-2", thenReboot), clusterstate.OperationPaused)
		require.Contains(t, display.Text(op.Message), "2 of 3 etcd members are healthy: cp-3 is unavailable")
		require.Empty(t, s.calls("remove-member"))
		require.Empty(t, s.calls("reset-machine"))
	})
}

func TestReinstall_NextWaitsUntilTheFirstVotes(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowDelete("cp-2", "cp-3")
		s.wipeAndRemove("cp-2")
		s.power(false, "cp-2")
		s.approveNow(s.machine("cp-2"))
		next := s.signAction("remove", "cp-3", thenReboot)
		s.sleep(10 * time.Minute)
		require.Contains(t, display.Text(s.operationNamed(next).Message), "waiting for the replacement (cp-2) to vote")
		s.requireMembers(2)

		s.power(true, "cp-2")
		s.awaitOperation(next, clusterstate.OperationCompleted)
		s.requireMembers(2)
	})
}

func TestReinstall_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "reinstalling one of three control planes", 4, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			first, m := s.hosts[0].process, s.machine("cp-2")
			s.allowDelete("cp-2")
			s.awaitReady()
			s.locked(func() { killAtEffect(first, n) })
			s.wipeAndRemove("cp-2")
			s.approveNow(m)
			s.requireJoined(m, schema.RoleControlPlane)
			s.requireMembers(3)
			require.Equal(t, []string{"cp-2"}, s.calls("reset-machine"))
			killed = first.isDead()
		})
		return killed
	})
}

// A user may lower count instead of setting the annotation, and approve the machine before raising it again.
func TestReinstall_WithALowerCount(t *testing.T) {
	t.Parallel()
	for name, approvesFirst := range map[string]bool{"removed": false, "approved again": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withAndWithoutAgent(t, 3, 0, func(r *reader) {
				r.cluster.count = 1
				r.push("count 1")
				r.look()
				r.complete(reinstallCP2)
				if approvesFirst {
					r.approveNow(r.machine("cp-2"))
				}
				r.sleep(2 * time.Hour) // The wait for the replacement stalls.
				_, status := r.look()
				require.Contains(r.t, status, "cp-2 was removed")
				require.NotRegexp(r.t, "sign the removal|node remove|remove (one|a control plane)", status)

				r.able["raise spec.controlPlane.count"] = func() { r.cluster.count = 3 }
				r.repair()
				r.requireMembers(3)
			})
		})
	}
}

func TestShrink_ContinuesOnceTheFileIsDeleted(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.cluster.count = 1
		s.wipeAndRemove("cp-2")
		s.awaitCluster("to shrink the cluster, delete the YAML of cp-2")
		s.deleteFile("cp-2")
		s.await("the next removal", func(state *clusterstate.State) bool {
			return strings.Contains(statetest.Message(state.Ready), "ichor node remove cp-1")
		})
	})
}

func TestReinstall_RemovalMayComeWithTheDeletionOfTheFile(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowDelete("cp-2")
		s.awaitReady()
		removal := s.sign(s.cluster.c, nodeBody(s.machine("cp-2"), "remove", "    confirm: cp-2\n"), true, time.Hour)
		s.deleteFile("cp-2")
		s.awaitOperation(removal, clusterstate.OperationCompleted)
	}, unreported)
}

func TestReinstall_IsNotAdvisedBetweenTwoReplacements(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		approve := func(name string) {
			s.locked(func() {
				s.want(s.cluster, name, schema.RoleControlPlane, true)
				s.cluster.machines[name].at = time.Now()
			})
		}
		approve("cp-4")
		s.push("cp-4")
		s.sleep(10 * time.Minute)
		approve("cp-5")
		s.sleep(time.Minute)
		s.wipeAndRemove("cp-2")
		s.sleep(20 * time.Minute)
		require.Contains(s.t, statetest.Message(s.state().Ready), "ichor node remove cp-1")
	}, unreported)
}

func TestReinstall_AdvisesNoRejoinAfterAnInterruptedRemoval(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowDelete("cp-2")
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.signAction("remove", "cp-2", thenReboot)
		run := s.startApply(nil, new(*status.ClusterStatus))
		for began := time.Now(); len(s.calls("remove-member")) == 0; s.sleep(time.Millisecond) {
			require.Less(s.t, time.Since(began), 10*time.Minute)
		}
		run.terminate("while cp-2 leaves etcd")
		s.awaitEnd(run)
		s.sleep(time.Minute)
		status, _ := s.readObserving()
		require.NotContains(s.t, fmt.Sprint(status.Problems, status.Machines), "rejoin")
	}, withoutAgent, unreported)
}
