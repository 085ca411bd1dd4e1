package reconcile

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/machineconfig/ingress"
	"ichor.maesh.dev/internal/machineconfig/transition"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/nodeaddress"
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// addFirewalls evaluates each machine's active and desired firewall against the addresses that the others show.
func (c *Comparer) addFirewalls(in *core.Input) {
	state := cmp.Or(c.state, &statefile.State{})
	sources := firewallSources(in, state)
	cluster := ingress.NewCluster(sources)
	shutOut := cluster.ShutOut()
	for _, source := range sources {
		if source.Host == nil {
			continue
		}
		seen := in.Seen[source.Name]
		seen.Config.Firewall.ShutOut = shutOut[source.Name]
		if closed := ingress.Needed(cluster.Closed(source.Name, *source.Host)); len(closed) > 0 {
			seen.Config.Firewall.Closed = ingress.Describe(closed)
			seen.Config.Firewall.ClosesEtcd = closed[0].Service == ingress.Etcd
		}
		refusal := c.refuseFirewall(in.Cluster.Machine(source.Name), state, seen, *source.Host, cluster)
		if refusal != "" && !undoesChange(state, source.Name, seen.Config) {
			seen.Config.Unsafe = refusal
			seen.Config.Misfit = true
		}
		in.Seen[source.Name] = seen
	}
}

// firewallSources returns the machines of the cluster. For one that does not respond, its endpoint
// stands in, unless the others show that endpoints are not their own addresses.
func firewallSources(in *core.Input, state *statefile.State) []ingress.Machine {
	endpointsAreOwn := true
	sources := make([]ingress.Machine, 0, len(in.Cluster.Machines))
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		record := cmp.Or(state.Machines[name], &statefile.MachineState{})
		belongs := m.Spec.Approved || record.Managed // A machine keeps running if it loses its approval.
		if !belongs || record.Removed {
			continue
		}
		source := ingress.Machine{Name: name, ControlPlane: core.IsControlPlane(m)}
		if seen, _ := in.Observed(name); seen.Active != nil {
			source.Host = new(ingress.HostOf(seen.Active))
			source.Addresses = nodeaddress.Sources(seen.Active, seen.Observation)
			endpointsAreOwn = endpointsAreOwn && slices.Contains(seen.Addresses, core.Host(in.CurrentEndpoint(name)))
		}
		sources = append(sources, source)
	}
	for n, source := range sources {
		if source.Host != nil || !endpointsAreOwn {
			continue
		}
		if address, err := netip.ParseAddr(in.Cluster.Machine(source.Name).Spec.Host()); err == nil {
			sources[n].Addresses = []netip.Addr{address}
		}
	}
	return sources
}

// refuseFirewall describes the needed ports that the desired config would close, or returns "".
func (c *Comparer) refuseFirewall(m *schema.TalosMachine, state *statefile.State, seen Seen, active ingress.Host, cluster *ingress.Cluster) string {
	view := seen.Config
	if view.Unsafe != view.Networks.Refusal {
		return "" // It is refused already.
	}
	if view.Wanted == view.Active || transition.LostPath.AllowedBy(c.cluster) {
		return ""
	}
	wanted, err := c.Desired(m, seen.Observation)
	if err != nil {
		return "" // The view has the problem.
	}
	desired := ingress.HostOf(wanted.Config)
	override := fmt.Sprintf("to apply it anyway, annotate the cluster with '%s: %s'", schema.AnnotationAllowChange, transition.LostPath.Name)
	if closed := ingress.Needed(cluster.Closes(m.Metadata.Name, active, desired)); len(closed) > 0 {
		return fmt.Sprintf("its firewall %s; %s", ingress.Describe(closed), override)
	}
	record := cmp.Or(state.Machines[m.Metadata.Name], &statefile.MachineState{})
	bootsUntried := view.NeedsReboot || core.ChangesContents(record, seen)
	if bootsUntried && ingress.MayLockOut(active, desired) {
		return "it changes who may connect to port 50000 and needs a reboot, so Talos could not roll it back if it locks Ichor out; " +
			"apply the firewall in a commit that needs no reboot, or, " + override
	}
	return ""
}

// undoesChange reports whether the desired config is the one from before a machine's last change. A
// revert must get through, even if that change has opened a port.
func undoesChange(s *statefile.State, name string, view ConfigView) bool {
	if record := s.Machines[name]; record != nil && record.PreviousSettings == view.WantedSettings {
		return true
	}
	return configBeforeChange(s, name) == view.Wanted || trial.HadSettings(s.Trial, name, view.WantedSettings)
}
