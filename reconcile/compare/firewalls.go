package compare

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/nodeaddress"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/addressing"
	"ichor.maesh.dev/talos/machineconfig/ingress"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

// addFirewalls evaluates each machine's active and desired firewall against the addresses that the others use.
func (c *Comparer) addFirewalls(in *core.Input) {
	state := cmp.Or(c.state, &clusterstate.State{})
	sources := c.firewallSources(in, state)
	cluster := ingress.NewCluster(sources)
	shutOut := cluster.ShutOut()
	filtered := slices.ContainsFunc(sources, func(m ingress.Machine) bool { return m.Host != nil && m.Host.Filters() })
	for _, source := range sources {
		if source.Host == nil {
			continue
		}
		seen := in.Seen[source.Name]
		firewall := &seen.Config.Firewall
		firewall.ShutOut = shutOut[source.Name].Outright
		firewall.SourceShutOut = shutOut[source.Name].Selected
		firewall.InCluster = filtered
		if closed := ingress.Needed(cluster.Closed(source.Name, *source.Host)); len(closed) > 0 {
			firewall.Closed = ingress.Describe(closed)
			firewall.ClosesEtcd = closesEtcd(closed)
		}
		if firewall.ClosesEtcd && source.Next != nil {
			firewall.OpensEtcd = !closesEtcd(ingress.Needed(cluster.Closed(source.Name, *source.Next)))
		}
		refusal := c.refuseFirewall(source, state, seen, cluster)
		if refusal != "" && !undoesChange(state, source.Name, seen.Config) {
			seen.Config.Unsafe = refusal
			seen.Config.Misfit = true
		}
		in.Seen[source.Name] = seen
	}
}

// closesEtcd relies on the order of closures, which has etcd first.
func closesEtcd(closed []ingress.Closure) bool {
	return len(closed) > 0 && closed[0].Service == ingress.Etcd
}

// firewallSources returns the machines of the cluster, or none if no config has a firewall.
func (c *Comparer) firewallSources(in *core.Input, state *clusterstate.State) []ingress.Machine {
	filters, endpointsAreOwn := false, true
	sources := make([]ingress.Machine, 0, len(in.Cluster.Machines))
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		record := cmp.Or(state.Machines[name], &clusterstate.MachineState{})
		belongs := m.Spec.Approved || record.Managed // A machine keeps running if it loses its approval.
		if !belongs || record.Removed {
			continue
		}
		source := ingress.Machine{Name: name, ControlPlane: core.IsControlPlane(m)}
		if seen, _ := in.Observed(name); seen.Active != nil {
			source.Host = new(ingress.HostOf(seen.Active))
			if seen.Config.Wanted != seen.Config.Active {
				source.Next = c.desiredHost(m, seen)
			}
			if !awaitsAddress(seen) {
				source.Addresses = source.Host.Addressing.Observed(nodeaddress.Reported(seen.Observation))
			}
			filters = filters || source.Host.Filters() || source.Next != nil && source.Next.Filters()
			endpointsAreOwn = endpointsAreOwn && (len(seen.Addresses) == 0 || slices.Contains(seen.Addresses, core.Host(in.CurrentEndpoint(name))))
		}
		sources = append(sources, source)
	}
	if !filters {
		return nil
	}
	shared := addressing.SharedNetworks(xslices.Map(sources, func(m ingress.Machine) []addressing.Address { return m.Addresses }))
	for n := range sources {
		if len(sources[n].Addresses) == 0 {
			c.addDeclared(in, &sources[n], endpointsAreOwn)
			sources[n].Addresses = addressing.MayBeOn(sources[n].Addresses, shared)
			sources[n].Returning = state.FlightOf(sources[n].Name) != clusterstate.Flight{}
		}
		c.withholdEncrypted(in, &sources[n])
	}
	return sources
}

// awaitsAddress reports whether a booting machine has yet to get an address that its config selects, such as a VPN's.
func awaitsAddress(seen core.Seen) bool {
	starting := seen.Stage == "booting" || seen.Etcd.Service == "Waiting" && !seen.Etcd.CrashLooping()
	return starting && len(nodeaddress.Mismatches(seen.Active, seen.Observation)) > 0
}

// addDeclared gives a machine that shows no addresses those in its files, as validation does. Its endpoint
// counts unless the others show that endpoints are not their own addresses.
func (c *Comparer) addDeclared(in *core.Input, source *ingress.Machine, endpointsAreOwn bool) {
	m := in.Cluster.Machine(source.Name)
	if source.Host == nil {
		source.Next = c.desiredHost(m, in.Seen[source.Name])
	}
	endpoint := addressing.Endpoint{Own: endpointsAreOwn}
	if endpointsAreOwn {
		endpoint.IP, _ = netip.ParseAddr(m.Spec.Host())
	}
	source.Addresses = cmp.Or(source.Host, source.Next, &ingress.Host{}).Addressing.Declared(endpoint)
}

// withholdEncrypted keeps the addresses of a machine's encrypted patches out of printed rules, in which they would be hidden.
func (c *Comparer) withholdEncrypted(in *core.Input, source *ingress.Machine) {
	wanted, err := c.Desired(in.Cluster.Machine(source.Name), in.Seen[source.Name].Observation)
	if err != nil {
		return
	}
	for n, a := range source.Addresses {
		source.Addresses[n].Withheld = wanted.HidesAddress(a.IP())
	}
	if network := wanted.Config.K8sNetworkConfig(); network != nil {
		source.PodsWithheld = slices.ContainsFunc(network.PodCIDRs(), func(pods netip.Prefix) bool { return wanted.HidesAddress(pods.Addr()) })
	}
}

// desiredHost returns nil if the config cannot be rendered. The machine's view has that problem.
func (c *Comparer) desiredHost(m *schema.TalosMachine, seen core.Seen) *ingress.Host {
	wanted, err := c.Desired(m, seen.Observation)
	if err != nil {
		return nil
	}
	return new(ingress.HostOf(wanted.Config))
}

// refuseFirewall describes the needed ports that the desired config would close, or returns "".
func (c *Comparer) refuseFirewall(m ingress.Machine, state *clusterstate.State, seen core.Seen, cluster *ingress.Cluster) string {
	view := seen.Config
	if view.Unsafe != view.Networks.Refusal {
		return "" // It is refused already.
	}
	if m.Next == nil || transition.LostPath.AllowedBy(c.cluster) {
		return ""
	}
	active, desired := *m.Host, *m.Next
	override := fmt.Sprintf("to apply it anyway, annotate the cluster with '%s: %s'", schema.AnnotationAllowChange, transition.LostPath.Name)
	if closed := ingress.Needed(cluster.Closes(m.Name, active, desired)); len(closed) > 0 {
		return fmt.Sprintf("its firewall %s; %s", ingress.Describe(closed), override)
	}
	record := cmp.Or(state.Machines[m.Name], &clusterstate.MachineState{})
	bootsUntried := view.NeedsReboot || core.ChangesContents(record, seen)
	if bootsUntried && ingress.MayLockOut(active, desired) {
		return "it changes who may connect to port 50000 and needs a reboot, so Talos could not roll it back if it locks Ichor out; " +
			"apply the firewall in a commit that needs no reboot, or, " + override
	}
	return ""
}

// undoesChange reports whether the desired config is the one from before a machine's last change. A
// revert must get through, even if that change has opened a port.
func undoesChange(s *clusterstate.State, name string, view core.ConfigView) bool {
	if record := s.Machines[name]; record != nil && record.PreviousSettings == view.WantedSettings {
		return true
	}
	return configBeforeChange(s, name) == view.Wanted || trial.HadSettings(s.Trial, name, view.WantedSettings)
}
