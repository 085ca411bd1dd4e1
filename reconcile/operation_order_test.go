package reconcile

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/internal/decidetest"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/statefile"
)

// planOf returns the plan that run-op would show for the file that was signed last.
func (w *world) planOf() OperationPlan {
	file := w.files[len(w.files)-1]
	op, refusal := operation.Read(file.File, file.Data)
	require.Nil(w.t, refusal)
	return ops.DescribeOperation(w.story.Drive.Cluster, w.state(), op)
}

// reach runs an agent until an operation is in a phase.
func (w *world) reach(name string, phase statefile.OperationPhase) *statefile.OperationState {
	w.t.Helper()
	w.live(nil, func(s *statefile.State) bool {
		op := decidetest.OperationNamed(s, name)
		return op != nil && op.Phase == phase
	})
	return decidetest.OperationNamed(w.state(), name)
}

func TestRemove_WaitsUntilReplacementVotes(t *testing.T) {
	w := newMortals(t).newWorld(t, threeMachines+`git add cp-4 role=controlplane ip=10.0.0.14 at=2026-11-29T11:00:00Z
		machine cp-4 power=off`)
	w.sign("remove", aboutNode("cp-3", "remove", "confirm: cp-3", "then: reboot")(w))
	steps := strings.Join(w.planOf().Steps, "\n")

	passes := 0
	w.live(nil, func(*statefile.State) bool { passes++; return passes == 20 })
	op := decidetest.OperationNamed(w.state(), "remove")
	require.Equal(t, statefile.OperationPending, op.Phase, op.Message)
	require.Contains(t, op.Message, "cp-4")
	require.Contains(t, op.Message, "ichor operation cancel remove")
	require.Empty(t, w.model.Accepted)
	require.Nil(t, w.state().Lock)
	require.Contains(t, steps, "replacement (cp-4)")
	require.Contains(t, steps, "afterwards etcd has 3 members")

	w.story.Do("machine cp-4 config=config-1 power=on")
	w.live(nil, func(s *statefile.State) bool {
		voters := 0
		for _, member := range w.model.Etcds[0].Members {
			if !member.Learner {
				voters++
			}
		}
		require.GreaterOrEqual(t, voters, 3)
		return decidetest.OperationNamed(s, "remove").Phase == statefile.OperationCompleted
	})
}

func TestPlan_NamesClusterEndpoint(t *testing.T) {
	w := newMortals(t).newWorld(t, "machines 4 0\nrun\nkubernetes\ncount 3")
	w.story.Drive.Cluster.Object.Spec.Endpoint = "https://" + w.model.Nodes["cp-2"].IP + ":6443"
	for machine, want := range map[string]bool{"cp-1": false, "cp-2": true} {
		for _, action := range [][]string{{"reboot"}, {"shutdown"}, {"remove", "confirm: " + machine}} {
			w.sign("op", aboutNode(machine, action[0], action[1:]...)(w))
			warnings := strings.Join(w.planOf().Warnings, "\n")
			require.Equal(t, want, strings.Contains(warnings, "spec.endpoint"), "%s %s", action[0], machine)
		}
	}
}

func TestShutdown_DrainsFirst(t *testing.T) {
	w := newMortals(t).newWorld(t, threeMachines+"machine w-1 held=is_held_by_a_budget")
	w.sign("blocked", aboutNode("w-1", "shutdown")(w))
	op := w.reach("blocked", statefile.OperationPaused)
	require.Contains(t, op.Message, "is held by a budget")
	require.Contains(t, op.Message, "ichor node shutdown w-1 --skip-drain")
	require.True(t, w.model.Nodes["w-1"].Powered)
	require.Empty(t, w.cordoned())

	w.story.Do("machine w-1 held=no")
	w.sign("stop", aboutNode("w-1", "shutdown")(w))
	w.reach("stop", statefile.OperationShutDown)
	require.Zero(t, w.model.Nodes["w-1"].Node.Pods)
	require.Equal(t, []string{"w-1"}, w.cordoned())
	w.story.Do("machine w-1 power=cycle")
	w.reach("stop", statefile.OperationCompleted)
	require.Empty(t, w.cordoned())
}

func TestReboot_DrainsOnlyIfPodsCanMove(t *testing.T) {
	m := newMortals(t)
	for name, test := range map[string]struct {
		script  string
		tainted []string
		drains  bool
	}{
		"single node":                  {script: "machines 1 0\nrun\nkubernetes"},
		"single node without an API":   {script: "machines 1 0\nrun\nkubernetes connection refused"},
		"the other node is cordoned":   {script: "machines 1 1\nrun\nkubernetes\nmachine w-1 cordoned=yes"},
		"the other node is down":       {script: "machines 1 1\nrun\nkubernetes\nmachine w-1 power=off"},
		"the other node is dedicated":  {script: "machines 1 1\nrun\nkubernetes", tainted: []string{"w-1"}},
		"both have the same taint":     {script: "machines 1 1\nrun\nkubernetes", tainted: []string{"cp-1", "w-1"}, drains: true},
		"unschedulable control planes": {script: "machines 3 0 schedulable=no\nrun\nkubernetes", drains: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := m.newWorld(t, test.script)
			for _, machine := range test.tainted {
				w.model.Nodes[machine].Node.Taints = []string{"gpu=true:NoSchedule"}
			}
			w.sign("reboot", aboutNode("cp-1", "reboot")(w))
			op := w.reach("reboot", statefile.OperationCompleted)
			require.Equal(t, test.drains, w.model.Nodes["cp-1"].Node.Pods == 0)
			require.Equal(t, !test.drains, strings.Contains(op.Message, "not drained"), op.Message)
		})
	}
}

func TestPause_BlocksNothingIfNothingChanged(t *testing.T) {
	m := newMortals(t)
	for name, body := range map[string]func(*world) string{
		"reboot": aboutNode("w-1", "reboot"),
		"remove": aboutNode("w-1", "remove", "confirm: w-1"),
		"backup": func(w *world) string {
			w.story.Drive.Cluster.Backups[0].Spec.Suspend = true
			return "  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: hourly\n"
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := m.newWorld(t, threeMachines+"git backup hourly\nmachine w-1 power=off")
			w.sign("failed", body(w))
			w.reach("failed", statefile.OperationPaused)
			w.sign("next", aboutNode("w-1", "remove", "confirm: w-1", "gone: true")(w))
			require.Empty(t, w.planOf().Blockers)
			w.reach("next", statefile.OperationCompleted)
		})
	}
	t.Run("a reboot that was sent still blocks", func(t *testing.T) {
		w := m.newWorld(t, threeMachines+"machine w-1 drops=yes")
		w.sign("reboot-w-1", aboutNode("w-1", "reboot")(w))
		w.reach("reboot-w-1", statefile.OperationPaused)
		w.sign("next", aboutNode("cp-1", "reboot")(w))
		require.NotEmpty(t, w.planOf().Blockers)
		require.Contains(t, w.reach("next", statefile.OperationPending).Message, "which is paused")
	})
}

// plannedCalls reads the calls out of a plan's steps. A step that names no machine is about target.
func plannedCalls(plan OperationPlan, target string) (calls []string) {
	phrases := map[string]string{
		`(\S+) is cordoned and drained`:           "evict",
		`(\S+) is rebooted once`:                  "reboot",
		`(\S+) is shut down`:                      "shutdown",
		`Talos restarts .* on (\S+)`:              "restart-service",
		`etcd on (\S+) is defragmented`:           "defragment",
		`(\S+) forfeits leadership`:               "forfeit-leadership",
		`alarms are disarmed through (\S+);`:      "disarm-alarms",
		`EPHEMERAL on (\S+) is wiped once`:        "reset-ephemeral",
		`Talos wipes the devices once()`:          "wipe-disks",
		`the member is removed()`:                 "remove-member",
		`wipes STATE and EPHEMERAL on (\S+)`:      "reset-machine",
		`the Kubernetes Node of (\S+) is deleted`: "delete-node",
		`an empty etcd is bootstrapped on (\S+),`: "bootstrap",
		`a snapshot is taken()`:                   "snapshot",
	}
	for _, step := range plan.Steps {
		for phrase, call := range phrases {
			if match := regexp.MustCompile(phrase).FindStringSubmatch(step); match != nil {
				calls = append(calls, call+" "+cmp.Or(match[1], target))
			}
		}
	}
	return calls
}

// TestPlan_MatchesCalls compares each operation's plan with the calls that it makes, in order.
// Restores need a real etcd: see restoreLab.requirePlanned.
func TestPlan_MatchesCalls(t *testing.T) {
	m := newMortals(t)
	cancel := killed{name: "cancel", script: threeMachines + "machine w-1 drops=yes", prepare: dropsAReboot, body: func(w *world) string {
		return "  kind: cancel\n  cancel:\n    operation: reboot-w-1\n    digest: " + w.files[0].Digest + "\n"
	}}
	for _, k := range append(everyOperation(), cancel) {
		t.Run(k.name, func(t *testing.T) {
			w := k.begin(t, m)
			plan := w.planOf()
			require.Empty(t, plan.Blockers)
			var made []string
			w.live(func(point string) bool {
				if call, ok := strings.CutPrefix(point, "after state Intent "); ok && w.state().Intent.Operation != "" {
					made = append(made, call)
				} else if machine, ok := strings.CutPrefix(point, "after Evict "); ok {
					made = append(made, "evict "+machine)
				} else if point == "after snapshot" {
					made = append(made, "snapshot hourly")
				}
				return false
			}, k.settled(w))
			require.Equal(t, plannedCalls(plan, decidetest.OperationNamed(w.state(), "asked").Target), slices.Compact(made))
		})
	}
}
