package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

// TrackInitialNetworks records the networks that etcd will start with. A corrected network lets etcd
// start at once, and the other machines must still be able to follow. It needs the decision's calls.
func TrackInitialNetworks(d *steps.Decision) {
	var wanted string
	for _, m := range d.In.Cluster.Machines {
		if change := d.In.Seen[m.Metadata.Name].Config.Networks; change.To != "" {
			wanted = change.To
		}
	}
	switch {
	case wanted != "" && core.EtcdNeverHadData(d.In):
		d.Next.InitialNetworks = networksAtStart(d, wanted)
	case wanted == "" && d.Next.InitialNetworks != "" && allCompared(d) && core.AnyRollout(d.Next) == nil:
		d.Next.InitialNetworks = ""
	}
}

// networksAtStart returns the networks of the machine that has the bootstrap, or is about to get it.
func networksAtStart(d *steps.Decision, wanted string) string {
	var name string
	if record := d.Next.Bootstrap; record != nil {
		name = record.Machine
	}
	for _, a := range d.Plan.Actions {
		if a.Kind == core.ActBootstrap {
			name = a.Machine
		}
	}
	getsConfig := slices.ContainsFunc(d.Plan.Actions, func(a core.Action) bool { return a.Machine == name && a.Kind == core.ActTry })
	if r := d.Next.FlightOf(name).Rollout; getsConfig || r != nil && core.Advances(r) {
		return wanted
	}
	if change := d.In.Seen[name].Config.Networks; change.From != "" {
		return change.From
	}
	return wanted
}

func allCompared(d *steps.Decision) bool {
	return !slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool {
		seen, _ := d.In.Observed(m.Metadata.Name)
		return m.Spec.Approved && seen.Config.Wanted == ""
	})
}
