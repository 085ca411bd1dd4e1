//go:build !unit

package reconcile

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/statetest"
)

// byHand configures a machine in maintenance mode as somebody without Ichor would, with a sysctl that Git doesn't have. mark is that of
// another Ichor's state; empty for none.
func (l *lab) byHand(name, mark string) {
	l.t.Helper()
	fleet, problems := schema.Load(l.fleet.files, []string{"."})
	require.Empty(l.t, problems)
	cluster := *fleet.Cluster("prod")
	cluster.Spec.Patches.All = []schema.Patch{{Inline: map[string]any{"machine": map[string]any{"sysctls": map[string]any{"vm.swappiness": "10"}}}}}
	for _, m := range fleet.MachinesOf("prod") {
		if m.Metadata.Name != name {
			continue
		}
		rendered, err := render.Render(&cluster, m, l.fleet.bundle, render.Options{StateAnnotation: mark})
		require.NoError(l.t, err)
		l.applyByHand(name, rendered.Bytes)
	}
}

// saysOf is the reason that a report's only cluster has for a machine; empty while there is none.
func saysOf(r Report, machine string) clusterstate.Condition {
	if len(r.Clusters) == 0 || r.Clusters[0].State == nil || r.Clusters[0].State.Machines[machine] == nil {
		return clusterstate.Condition{}
	}
	return readout.Of(r.Clusters[0].State.Machines[machine].Ready)
}

// says is that each of these machines has its reason.
func says(reasons map[string]string) func(Report) bool {
	return func(r Report) bool {
		for machine, reason := range reasons {
			if saysOf(r, machine).Reason != reason {
				return false
			}
		}
		return true
	}
}

func adoptBody(machine, uuid string) string {
	return fmt.Sprintf("  kind: adopt\n  adopt:\n    machineRef:\n      name: %s\n      uuid: %s\n", machine, uuid)
}

// TestASignedAdoptTakesMachinesOver has a cluster that runs before Ichor first sees it: its control plane was configured by hand, and its
// worker bears the mark of another Ichor. Each is left alone until its adopt is signed, and then gets what Git has.
func TestASignedAdoptTakesMachinesOver(t *testing.T) {
	t.Parallel()
	onBoth(t, 1, 1, func(t *testing.T, l *lab) {
		l.byHand("cp-1", "")
		l.byHand("w-1", "elsewhere")
		l.call("cp-1", func(ctx context.Context, s gate.Session) error { return s.Bootstrap(ctx) })

		left := says(map[string]string{"cp-1": "Adopting", "w-1": "ManagedElsewhere"})
		// What is in Git before the agent knows what was there when it came is skipped.
		report := l.run(l.config("agent-1"), func(r Report) bool { return left(r) && r.Clusters[0].State.OperationsFrom != "" })
		require.Contains(t, statetest.Text(saysOf(report, "cp-1").Message), "ichor node adopt cp-1")
		require.Contains(t, statetest.Text(saysOf(report, "cp-1").Message), "vm.swappiness")
		require.Contains(t, statetest.Text(saysOf(report, "w-1").Message), "ichor node adopt w-1")
		require.Equal(t, map[string]int{"cp-1": 1, "w-1": 1}, l.accepted("ApplyConfiguration"), "by hand, and nothing since")

		// The lab backdates its files, so after the first takeover only one that names the state runs.
		forThisState := fmt.Sprintf("  stateID: %q\n", report.Clusters[0].State.StateID)
		adopted := func(machine, state string) *clusterstate.OperationState {
			l.push("adopt-"+machine, "ichor-operation@prod", state+adoptBody(machine, l.uuid(machine)))
			op := decidetest.OperationNamed(l.run(l.config("adopts-"+machine), inPhase("adopt-"+machine, clusterstate.OperationCompleted)).Clusters[0].State, "adopt-"+machine)
			require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
			return op // the rollout that follows may have the lock already
		}
		op := adopted("w-1", "")
		require.Contains(t, display.Text(op.Message), "taken over from the Ichor instance with state ID elsewhere")
		report = l.run(l.config("agent-2"), func(r Report) bool {
			return saysOf(r, "w-1").Status && len(r.Clusters) > 0 && statetest.Alone(r.Clusters[0].State).Rollout == nil && r.Clusters[0].State.Machines["w-1"].TakenFrom == ""
		})
		require.True(t, saysOf(report, "w-1").Status, "%+v", saysOf(report, "w-1"))
		require.Empty(t, report.Clusters[0].State.Machines["w-1"].TakenFrom, "what bears the other's mark once more is the other's")
		require.Equal(t, "Adopting", saysOf(report, "cp-1").Reason)
		require.Equal(t, map[string]int{"cp-1": 1, "w-1": 3}, l.accepted("ApplyConfiguration"), "one try and one confirmation, and cp-1 is nobody's yet")

		adopted("cp-1", forThisState)
		report = l.run(l.config("agent-3"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		require.Equal(t, map[string]int{"cp-1": 3, "w-1": 3}, l.accepted("ApplyConfiguration"))
		for _, name := range []string{"cp-1", "w-1"} {
			active := l.runs(name).Active
			require.NotContains(t, active.SysctlConfig(), "vm.swappiness", name)
			require.Equal(t, l.config("").Mark, render.StateAnnotationOf(active), name)
		}
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
		require.Empty(t, l.cordonedNodes())
		op = l.does("adopt-again", forThisState+adoptBody("w-1", l.uuid("w-1")), clusterstate.OperationPaused)
		require.Contains(t, display.Text(op.Failure), "w-1 is already managed by this Ichor instance")
	})
}

func bootstrapBody(machine, uuid, confirm string) string {
	return fmt.Sprintf("  kind: bootstrap\n  bootstrap:\n    machineRef:\n      name: %s\n      uuid: %s\n    confirm: %s\n", machine, uuid, confirm)
}

// refusedOperations are the reasons for which operations were refused, by name.
func refusedOperations(r Report) map[string]string {
	reasons := map[string]string{}
	if len(r.Clusters) > 0 && r.Clusters[0].State != nil {
		for _, op := range r.Clusters[0].State.Operations {
			if op.Phase == clusterstate.OperationRefused {
				reasons[op.Name] = op.Refusal
			}
		}
	}
	return reasons
}

// TestASignedBootstrapGoesOnBesideASnapshotOnce has a new cluster in whose bucket a snapshot is found: it stops, and goes on with a
// bootstrap that is signed for overrides and for that very machine, whatever else is asked for before and after.
func TestASignedBootstrapGoesOnBesideASnapshotOnce(t *testing.T) {
	t.Parallel()
	onBoth(t, 3, 0, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		v := l.withBackups(t, "")
		v.leave(t, "etcd-20250101T000000Z.snapshot.age")
		report := l.run(l.config("agent-1"), func(r Report) bool {
			return strings.Contains(strings.Join(r.Problems(), "\n"), "ichor cluster bootstrap") && says(map[string]string{"cp-1": "NeedsApproval"})(r)
		})
		require.Contains(t, strings.Join(report.Problems(), "\n"), "if there is nothing to restore, run 'ichor cluster bootstrap cp-1 --cluster prod'")
		require.Contains(t, statetest.Text(saysOf(report, "cp-1").Message), "ichor approve cp-1 --cluster prod --push")
		require.Empty(t, l.accepted("ApplyConfiguration"))

		// Somebody says of each machine that it is new. Its config alone bootstraps nothing.
		for _, node := range l.farm {
			file := "clusters/prod/machines/" + node.Name() + ".yaml"
			_, after, _ := strings.Cut(string(l.fleet.files[file].Data), "at: ")
			before, _, _ := strings.Cut(after, ",")
			l.fleet.write(file, replaceOnce(t, string(l.fleet.files[file].Data), before, time.Now().UTC().Format(time.RFC3339)))
		}
		l.source.Push(l.fleet.files)
		waiting := func(r Report) bool {
			for _, node := range l.farm {
				seen := l.observe(node.Name())
				if seen.Mode != talos.ModeConfigured || seen.Etcd.Data != fact.No || seen.Discovery == nil {
					return false
				}
			}
			return len(r.Clusters) > 0 && r.Clusters[0].Ready.Reason == "NotBootstrapped"
		}
		require.True(t, waiting(l.run(l.config("agent-1"), waiting)))
		require.Empty(t, l.accepted("Bootstrap"))

		l.push("ordinary", "ichor-operation@prod", bootstrapBody("cp-2", l.uuid("cp-2"), "prod"))
		l.push("other-uuid", "ichor-override@prod", bootstrapBody("cp-2", l.uuid("cp-3"), "prod"))
		l.push("other-name", "ichor-override@prod", bootstrapBody("cp-2", l.uuid("cp-2"), "staging"))
		l.fleet.write("operations/unsigned.yaml", decidetest.OperationText("unsigned", l.id(), l.clock.Now().Add(-time.Minute), time.Hour, bootstrapBody("cp-2", l.uuid("cp-2"), "prod")))
		l.source.Push(l.fleet.files)
		report = l.run(l.config("agent-2"), func(r Report) bool { return len(refusedOperations(r)) == 4 })
		require.Equal(t, map[string]string{"ordinary": "NamespaceWrong", "other-name": "Malformed", "other-uuid": "TargetDiffers", "unsigned": "SignatureMissing"}, refusedOperations(report))
		require.Empty(t, l.accepted("Bootstrap"))

		l.push("begin", "ichor-override@prod", bootstrapBody("cp-2", l.uuid("cp-2"), "prod"))
		patient := l.config("agent-3")
		patient.Timing.Patience = ample
		report = l.run(patient, func(r Report) bool { return inPhase("begin", clusterstate.OperationCompleted)(r) && allReady(r) })
		require.True(t, allReady(report), "%+v", report.Problems())
		require.Equal(t, map[string]int{"cp-2": 1}, l.accepted("Bootstrap"))

		l.push("again", "ichor-override@prod", bootstrapBody("cp-3", l.uuid("cp-3"), "prod"))
		report = l.run(l.config("agent-4"), inPhase("again", clusterstate.OperationPaused))
		require.Contains(t, display.Text(decidetest.OperationNamed(report.Clusters[0].State, "again").Failure), "etcd is already running on ")
		require.Equal(t, map[string]int{"cp-2": 1}, l.accepted("Bootstrap"))
	})
}
