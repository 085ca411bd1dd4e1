package compare

import (
	"cmp"
	"fmt"
	"maps"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
)

func clusterDocument(name, id string, count int) string {
	return fleettest.Cluster(name, id, name+".example.com", count)
}

func machineDocument(cluster, name, address string, number int) string {
	return fleettest.Machine(cluster, name, address, fmt.Sprintf("4c4c4544-0039-4210-8052-%012x", number), fleettest.Approved(0))
}

// TestOnlyWhatACommitTouchesIsRenderedAgain follows one revision with another, and looks at whose configs are the very same object.
func TestOnlyWhatACommitTouchesIsRenderedAgain(t *testing.T) {
	bundle := fleettest.Bundle()
	const folder = "clusters/prod/"
	cluster := clusterDocument("prod", schema.ClusterID(bundle.ClusterID()), 1) + "  patches: {worker: [{file: worker.yaml}]}\n"
	files := map[string]string{
		folder + "cluster.yaml":       cluster,
		folder + "worker.yaml":        "machine: {sysctls: {vm.overcommit_memory: \"1\"}}\n",
		folder + "machines/cp-1.yaml": machineDocument("prod", "cp-1", "10.0.0.1", 1),
		folder + "machines/w-1.yaml":  machineDocument("prod", "w-1", "10.0.0.2", 2),
		folder + "machines/w-2.yaml":  machineDocument("prod", "w-2", "10.0.0.3", 3) + "  patches: [{file: own.yaml}]\n",
		folder + "machines/own.yaml":  "machine: {sysctls: {vm.swappiness: \"1\"}}\n",
	}
	comparer := func(changed map[string]string, bundle *secretbundle.Bundle, mark string) *Comparer {
		tree := fstest.MapFS{folder + "secrets.age": {}}
		both := maps.Clone(files)
		maps.Copy(both, changed)
		for name, text := range both {
			tree[name] = &fstest.MapFile{Data: []byte(text)}
		}
		fleet, problems := schema.Load(tree, []string{"."})
		require.Empty(t, problems)
		return New(fleet, fleet.Cluster("prod"), bundle, nil, mark)
	}
	configs := func(c *Comparer) map[string]*render.Rendered {
		found := map[string]*render.Rendered{}
		for _, m := range c.fleet.MachinesOf("prod") {
			rendered, err := c.Render(m, nil, true)
			require.NoError(t, err)
			found[m.Metadata.Name] = rendered
		}
		return found
	}
	all := []string{"cp-1", "w-1", "w-2"}
	for _, c := range []struct {
		name    string
		changed map[string]string
		mark    string
		again   []string
	}{
		{name: "a file that no config is made of", changed: map[string]string{"README.md": "a change"}},
		{name: "the machine", changed: map[string]string{folder + "machines/w-1.yaml": machineDocument("prod", "w-1", "10.0.0.9", 2)}, again: []string{"w-1"}},
		{name: "a patch of one machine", changed: map[string]string{folder + "machines/own.yaml": "machine: {sysctls: {vm.swappiness: \"2\"}}\n"}, again: []string{"w-2"}},
		{name: "a patch of all workers", changed: map[string]string{folder + "worker.yaml": "machine: {sysctls: {vm.overcommit_memory: \"2\"}}\n"}, again: []string{"w-1", "w-2"}},
		{name: "the cluster", changed: map[string]string{folder + "cluster.yaml": cluster + "  network: {cni: none}\n"}, again: all},
		{name: "the mark", mark: "other", again: all},
	} {
		t.Run(c.name, func(t *testing.T) {
			before, after, fresh := comparer(nil, bundle, "mark"), comparer(c.changed, bundle, cmp.Or(c.mark, "mark")), comparer(c.changed, bundle, cmp.Or(c.mark, "mark"))
			was := configs(before)
			after.Follow(before)
			is, right := configs(after), configs(fresh)
			var again []string
			for _, name := range all {
				require.Equal(t, string(right[name].Bytes), string(is[name].Bytes), name)
				if is[name] != was[name] {
					again = append(again, name)
				}
			}
			require.Equal(t, c.again, again)
		})
	}
	t.Run("the secrets", func(t *testing.T) {
		before, after := comparer(nil, bundle, "mark"), comparer(nil, fleettest.Bundle(), "mark")
		was := configs(before)
		after.Follow(before)
		for name, config := range configs(after) {
			require.NotSame(t, was[name], config)
		}
	})
}

// TestTheMarkOfAnotherIchorIsReadOnEveryMachine: a machine that isn't approved, or that Git doesn't have any more, is compared with nothing, and a
// signed removal would wipe it all the same.
func TestTheMarkOfAnotherIchorIsReadOnEveryMachine(t *testing.T) {
	bundle := fleettest.Bundle()
	tree := fstest.MapFS{"prod/secrets.age": {}}
	for name, text := range map[string]string{"cluster.yaml": clusterDocument("prod", schema.ClusterID(bundle.ClusterID()), 1), "cp-3.yaml": machineDocument("prod", "cp-3", "10.0.0.13", 3)} {
		tree["prod/"+name] = &fstest.MapFile{Data: []byte(text)}
	}
	fleet, problems := schema.Load(tree, []string{"."})
	require.Empty(t, problems)
	m := fleet.MachinesOf("prod")[0]
	rendered, err := New(fleet, fleet.Cluster("prod"), bundle, nil, "another").Render(m, nil, true)
	require.NoError(t, err)
	comparer := New(fleet, fleet.Cluster("prod"), bundle, nil, "mine")
	unapproved := *m
	unapproved.Spec.Approved = false
	for name, in := range map[string]*schema.TalosMachine{"not in Git": nil, "not approved": &unapproved} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			s.In.Mark = "mine"
			o := s.In.Seen["cp-3"].Observation
			o.Active = rendered.Config
			s.In.Seen["cp-3"] = comparer.seen(in, o)
			s.Spec = schema.OperationSpec{Node: &schema.NodeOperation{MachineRef: schema.MachineRef{Name: "cp-3", UUID: "uuid-cp-3"}, Action: schema.ActionRemove, Confirm: "cp-3"}}
			why, _ := ops.RefuseRemove(s)
			require.Contains(t, display.Text(why), "cp-3 is managed by another Ichor instance")
			o.Active = nil
			s.In.Seen["cp-3"] = comparer.seen(in, o)
			why, _ = ops.RefuseRemove(s)
			require.Contains(t, display.Text(why), "to check whether another Ichor instance manages it")
			o.Active = rendered.Config
			s.In.Seen["cp-3"] = comparer.seen(in, o)
			refusal := ops.CheckTarget(s.Decision, &clusterstate.OperationState{Phase: clusterstate.OperationPending}, s.Spec)
			require.NotNil(t, refusal)
			require.Equal(t, ops.RefusedTargetNotManaged, refusal.Reason)
		})
	}
}
