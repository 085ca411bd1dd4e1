package core

import (
	"cmp"
	"net/url"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// Targets returns the machines to observe: those in Git, and unremoved ones in the state.
func Targets(c Cluster, s *clusterstate.State) []talos.Target {
	var targets []talos.Target
	for _, m := range c.Machines {
		target := talos.Target{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, ControlPlane: IsControlPlane(m),
			UUID: m.Spec.UUID, Fallbacks: [3]string{m.Spec.MaintenanceEndpoint}, Layouts: Reclaiming(s, m.Metadata.Name), SkipDiscovery: !IsControlPlane(m)}
		if record := s.Machines[target.Name]; record != nil && record.Managed && !record.Removed {
			target.Fallbacks = [3]string{record.Address, record.PreviousAddress, m.Spec.MaintenanceEndpoint}
		}
		targets = append(targets, target)
	}
	for name, m := range s.Machines {
		if c.Machine(name) == nil && m.Address != "" && !m.Removed {
			targets = append(targets, talos.Target{Name: name, Endpoint: m.Address, ControlPlane: m.Role == string(schema.RoleControlPlane),
				UUID: m.UUID, Fallbacks: [3]string{m.PreviousAddress}})
		}
	}
	return targets
}

// CurrentEndpoint returns where a machine responded, which differs from Git until it has moved.
func (in *Input) CurrentEndpoint(name string) string {
	return cmp.Or(in.Seen[name].FoundAt, in.Endpoint(name))
}

// Displaced reports whether another machine responds at a machine's address, and no Node shows
// that the machine itself still runs. It can then be removed only as gone.
func (in *Input) Displaced(name string) bool {
	_, responds := in.Observed(name)
	return !responds && in.Seen[name].UUID != "" && !NodeIsReady(in, name)
}

// TrackAddress records a machine's endpoint. It keeps the previous one for as long as the machine
// is there, or a rollback could return it there.
func TrackAddress(in *Input, next *clusterstate.State, m *schema.TalosMachine) {
	name := m.Metadata.Name
	record := next.Machines[name]
	if record.Managed && record.Address != m.Spec.Endpoint && (record.PreviousAddress == "" || record.PreviousAddress == m.Spec.Endpoint) {
		record.PreviousAddress = record.Address
	}
	record.Address = m.Spec.Endpoint
	seen, _ := in.Observed(name)
	permanent := seen.Config.Active != "" && seen.Config.Active == cmp.Or(seen.Config.Persistent, record.ConfigDigest)
	f := next.FlightOf(name)
	changing := f.Rollout != nil || f.Rollback != nil
	if record.Managed && permanent && (seen.FoundAt != "" || !changing) {
		record.PreviousAddress = seen.FoundAt
	}
}

// MovesEndpointLive reports whether the desired config moves the cluster endpoint, and can be applied without a reboot.
func (v ConfigView) MovesEndpointLive() bool {
	return v.OldEndpoint != "" && !v.NeedsReboot && v.Unsafe == ""
}

// URLNames reports whether a URL has the address or hostname of a machine. It resolves no names.
func (in *Input) URLNames(address, machine string) bool {
	parsed, err := url.Parse(address)
	return err == nil && in.HostNames(parsed.Hostname(), machine)
}

// HostNames is like URLNames, for a host.
func (in *Input) HostNames(host, machine string) bool {
	if host == "" {
		return false
	}
	return strings.EqualFold(host, Host(in.Endpoint(machine))) || strings.EqualFold(host, in.Hostname(machine))
}
