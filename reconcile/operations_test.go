package reconcile

import (
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/intake"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
)

// planOf returns the plan that run-op would show for the file that was signed last.
func (w *world) planOf() opplan.OperationPlan {
	file := w.files[len(w.files)-1]
	op, refusal := operation.Read(file.File, file.Data)
	require.Nil(w.t, refusal)
	return opplan.DescribeOperation(w.story.Drive.Cluster, w.state(), op)
}

// reach runs an agent until an operation is in a phase.
func (w *world) reach(name string, phase clusterstate.OperationPhase) *clusterstate.OperationState {
	w.t.Helper()
	w.live(nil, func(s *clusterstate.State) bool {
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
	w.live(nil, func(*clusterstate.State) bool { passes++; return passes == 20 })
	op := decidetest.OperationNamed(w.state(), "remove")
	require.Equal(t, clusterstate.OperationPending, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Message), "cp-4")
	require.Contains(t, display.Text(op.Message), "ichor operation cancel remove")
	require.Empty(t, w.model.Accepted)
	require.Nil(t, w.state().Lock)
	require.Contains(t, steps, "replacement (cp-4)")
	require.Contains(t, steps, "afterwards etcd has 3 members")

	w.story.Do("machine cp-4 config=config-1 power=on")
	w.live(nil, func(s *clusterstate.State) bool {
		voters := 0
		for _, member := range w.model.Etcds[0].Members {
			if !member.Learner {
				voters++
			}
		}
		require.GreaterOrEqual(t, voters, 3)
		return decidetest.OperationNamed(s, "remove").Phase == clusterstate.OperationCompleted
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
	op := w.reach("blocked", clusterstate.OperationPaused)
	require.Contains(t, display.Text(op.Message), "is held by a budget")
	require.Contains(t, display.Text(op.Message), "ichor node shutdown w-1 --skip-drain")
	require.True(t, w.model.Nodes["w-1"].Powered)
	require.Empty(t, w.cordoned())

	w.story.Do("machine w-1 held=no")
	w.sign("stop", aboutNode("w-1", "shutdown")(w))
	w.reach("stop", clusterstate.OperationShutDown)
	require.Zero(t, w.model.Nodes["w-1"].Node.Pods)
	require.Equal(t, []string{"w-1"}, w.cordoned())
	w.story.Do("machine w-1 power=cycle")
	w.reach("stop", clusterstate.OperationCompleted)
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
			op := w.reach("reboot", clusterstate.OperationCompleted)
			require.Equal(t, test.drains, w.model.Nodes["cp-1"].Node.Pods == 0)
			require.Equal(t, !test.drains, strings.Contains(display.Text(op.Message), "not drained"), display.Text(op.Message))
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
			w.reach("failed", clusterstate.OperationPaused)
			w.sign("next", aboutNode("w-1", "remove", "confirm: w-1", "gone: true")(w))
			require.Empty(t, w.planOf().Blockers)
			w.reach("next", clusterstate.OperationCompleted)
		})
	}
	t.Run("a reboot that was sent still blocks", func(t *testing.T) {
		w := m.newWorld(t, threeMachines+"machine w-1 drops=yes")
		w.sign("reboot-w-1", aboutNode("w-1", "reboot")(w))
		w.reach("reboot-w-1", clusterstate.OperationPaused)
		w.sign("next", aboutNode("cp-1", "reboot")(w))
		require.NotEmpty(t, w.planOf().Blockers)
		require.Contains(t, display.Text(w.reach("next", clusterstate.OperationPending).Message), "which is paused")
	})
}

// plannedCalls reads the calls out of a plan's steps. A step that names no machine is about target.
func plannedCalls(plan opplan.OperationPlan, target string) (calls []string) {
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
				if call, ok := strings.CutPrefix(point, "after state Intent "); ok && w.state().LoneIntent().Operation != "" {
					made = append(made, call)
				} else if machine, ok := strings.CutPrefix(point, "after Evict "); ok {
					made = append(made, "evict "+machine)
				} else if point == "after snapshot" {
					made = append(made, "snapshot hourly")
				}
				return false
			}, k.settled(w))
			op := decidetest.OperationNamed(w.state(), "asked")
			planned := plannedCalls(plan, op.Target)
			if op.Evacuation != nil && strings.Contains(display.Text(op.Evacuation.Undrained), "its Node was not Ready") {
				require.Contains(t, strings.Join(plan.Warnings, "\n"), "or its Node is not Ready", "the plan must announce a skipped drain")
				planned = slices.DeleteFunc(planned, func(call string) bool { return call == "evict "+op.Target })
			}
			require.Equal(t, planned, slices.Compact(made))
		})
	}
}

// Whose an operation file is, as far as it can be read: one that can't is refused by the cluster that it most likely belongs to.
func TestTheOperationFilesOfACluster(t *testing.T) {
	now := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	files := fstest.MapFS{}
	write := func(name, text string) { files[name] = &fstest.MapFile{Data: []byte(text)} }
	cluster := func(name, id string) string {
		return fmt.Sprintf("apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosCluster\nmetadata: {name: %s}\nspec:\n  id: \"%s\"\n  endpoint: https://10.0.0.1:6443\n"+
			"  talosVersion: v1.13.6\n  kubernetesVersion: v1.36.2\n  contract: v1.13\n  controlPlane: {count: 1}\n  secrets: {file: secrets.age}\n  install: {disk: /dev/sda}\n", name, id)
	}
	const prod, staging = "1f3a9c0d2b4e6f78", "2f3a9c0d2b4e6f78"
	uuid := decidetest.UUIDAt("10.0.0.51")
	write("clusters/prod/cluster.yaml", cluster("prod", prod))
	write("clusters/staging/cluster.yaml", cluster("staging", staging))
	good := decidetest.OperationText("good", prod, now, time.Hour, fleettest.NodeAction("w-1", uuid, "reboot"))
	write("operations/good.yaml", good)
	write("operations/good.yaml.sig", "a signature")
	write("operations/commented.yaml", "# comment\n"+good)
	write("operations/renamed.yaml", strings.Replace(decidetest.OperationText("renamed", prod, now, time.Hour, fleettest.NodeAction("w-1", uuid, "reboot")), "    name: prod\n", "    name: production\n", 1))
	write("operations/theirs.yaml", strings.Replace(decidetest.OperationText("theirs", staging, now, time.Hour, fleettest.NodeAction("w-1", uuid, "reboot")), "    name: prod\n", "    name: staging\n", 1))
	write("operations/claimed.yaml", decidetest.OperationText("claimed", staging, now, time.Hour, fleettest.NodeAction("w-1", uuid, "reboot")))
	write("clusters/prod/beside.yaml", strings.ReplaceAll(good, "action: reboot", "action: explode"))
	write("operations/restore.yaml", decidetest.OperationText("restore", prod, now, time.Hour, "  kind: etcd-restore\n  etcdRestore:\n    backupRef:\n      name: hourly\n    snapshot:\n"+
		"      name: etcd-20261129T100000Z.snapshot.age\n      sha256: "+strings.Repeat("ab", 32)+"\n    confirm: prod\n    controlPlanes:\n      cp-1: "+uuid+"\n"))
	fleet, problems := schema.Load(files, []string{"."})
	names := func(cluster, id string) []string {
		var list []string
		for _, s := range intake.FilesInGit(fleet, problems, cluster, id) {
			list = append(list, strings.TrimSpace(s.File+" "+string(s.Signature)))
			require.Equal(t, string(files[s.File].Data), string(s.Data))
		}
		return list
	}
	require.ElementsMatch(t, []string{"operations/good.yaml a signature", "operations/commented.yaml", "operations/renamed.yaml", "operations/claimed.yaml",
		"operations/restore.yaml", "clusters/prod/beside.yaml"}, names("prod", prod))
	require.ElementsMatch(t, []string{"operations/theirs.yaml", "operations/claimed.yaml"}, names("staging", staging))
}

// countedFiles counts how often each file is read.
type countedFiles struct {
	fstest.MapFS
	read map[string]int
}

func (c *countedFiles) ReadFile(name string) ([]byte, error) {
	c.read[name]++
	return c.MapFS.ReadFile(name)
}

func (c *countedFiles) Open(name string) (fs.File, error) {
	c.read[name]++
	return c.MapFS.Open(name)
}

func TestAnOperationFileWithManyProblemsIsReadOnce(t *testing.T) {
	const prod = "1f3a9c0d2b4e6f78"
	files := &countedFiles{fstest.MapFS{}, map[string]int{}}
	files.MapFS["clusters/prod/cluster.yaml"] = &fstest.MapFile{Data: []byte("apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosCluster\nmetadata: {name: prod}\nspec: {id: \"" + prod + "\"}\n")}
	files.MapFS["clusters/prod/flood.yaml"] = &fstest.MapFile{Data: []byte(strings.Repeat("---\napiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosOperation\nmetadata: {name: x}\n", 500))}
	fleet, problems := schema.Load(files, []string{"."})
	clear(files.read)
	require.Len(t, intake.FilesInGit(fleet, problems, "prod", prod), 1)
	require.Equal(t, 1, files.read["clusters/prod/flood.yaml"])
}

const (
	oldInstallation = threeMachines + "git add w-2 role=worker ip=10.0.0.60 at=2026-11-29T09:30:00Z\ngit machine w-2 approved=no\ndisks w-2 installation=old\npass"
	removedAndBack  = threeMachines + "machine cp-3 power=off\ntick 2m\noperation gone remove cp-3 confirm=cp-3 gone=true\nrun\ndisks cp-3 back=yes\nrun"
)

// forgetOperations drops those of the world's script, which have no files.
func forgetOperations(w *world) {
	state := w.handle("nobody")
	_, err := state.TakeOver(w.t.Context())
	require.NoError(w.t, err)
	require.NoError(w.t, state.Swap(w.t.Context(), func(s *clusterstate.State) error { s.Operations = nil; return nil }))
}

func reclaims(machine string, paths ...string) func(*world) string {
	return func(w *world) string { return w.story.Drive.ReclaimBody(w.t, machine, paths...) }
}

// The disks change after the decision, just before the gate reads them on its connection.
func TestReclaim_GateResolvesDisksAgain(t *testing.T) {
	t.Parallel()
	m := newMortals(t)
	for change, want := range map[string]clusterstate.OperationPhase{
		"add=other": clusterstate.OperationCompleted, "user=volume_u-data": clusterstate.OperationPaused, "format=bluestore": clusterstate.OperationPaused,
	} {
		t.Run(change, func(t *testing.T) {
			w := m.newWorld(t, threeMachines+"disks w-1 add=data")
			w.sign("asked", reclaims("w-1", "/dev/sdb")(w))
			changed := false
			w.live(func(point string) bool {
				if point == "before Disks w-1" && !changed {
					changed = true
					w.story.Do("disks w-1 " + change)
				}
				return false
			}, killed{}.settled(w))
			require.True(t, changed)
			require.Equal(t, want, decidetest.OperationNamed(w.state(), "asked").Phase)
			disks := w.model.Nodes["w-1"].DataDisks
			require.NotEmpty(t, disks[0].Partitions, "/dev/sdb is no longer what was signed")
			if calls := w.model.Accepted[string(core.ActWipeDisks)+" w-1"]; want == clusterstate.OperationCompleted {
				require.Equal(t, 1, calls)
				require.Equal(t, model.DataDisk{Serial: "data"}, disks[1])
			} else {
				require.Zero(t, calls)
			}
		})
	}
}
