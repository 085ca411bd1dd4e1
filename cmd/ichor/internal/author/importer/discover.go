package importer

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// discover adds the nodes at the given addresses and, unless only is set, the members that the
// control plane at seed knows.
func (s *Source) discover(ctx context.Context, nodes Observer, seed string, given []string, only bool) error {
	first := observe(ctx, nodes, talos.Target{Name: "node", Endpoint: seed, ControlPlane: true})
	if err := incomplete(first); err != nil {
		return fmt.Errorf("%s: %w", seed, err)
	}
	members, shared := membersOf(first), addressing.VirtualIPs(first.Active)
	// Members come first, because a given address may be that of a load balancer.
	var candidates [][]string
	if !only {
		for _, member := range members {
			known := slices.DeleteFunc(slices.Clone(member.Addresses), func(a string) bool { return !slices.Contains(given, a) })
			candidates = append(candidates, append(known, member.Addresses...))
		}
		if len(first.Discovery) == 0 {
			s.Notef("cluster discovery lists no members, so workers that are not in the talosconfig are missing; list all nodes with --nodes")
		}
	}
	for _, address := range given {
		candidates = append(candidates, []string{address})
	}
	for i, addresses := range candidates {
		candidates[i] = slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return slices.Contains(shared, a) })
	}
	candidates = slices.DeleteFunc(candidates, func(addresses []string) bool { return len(addresses) == 0 })
	imported, names := map[string]bool{}, map[string]bool{}
	for _, found := range observeAll(ctx, nodes, candidates) {
		if err := incomplete(found.Observation); err != nil {
			return failure.New(fmt.Errorf("%s: %w", found.address, err), unreachableHint(first, seed))
		}
		// Cloned machines that share a UUID must fail validation, not be merged.
		if id := found.UUID + found.Hostname; !imported[id] {
			imported[id], names[shortName(found.Hostname)] = true, true
			node := &Node{Origin: found.address, Endpoint: found.address, Hostname: found.Hostname, Config: found.Active}
			s.record(node, found.Observation)
			s.Nodes = append(s.Nodes, node)
		}
	}
	for _, member := range members {
		if !names[shortName(member.Name)] {
			s.Notef("the member %s (%s) was not imported", member.Name, strings.Join(member.Addresses, ", "))
		}
	}
	slices.SortStableFunc(s.Nodes, func(a, b *Node) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return nil
}

// unreachableHint advises on a node that cannot be read, although the control plane at seed can.
func unreachableHint(controlPlane talos.Observation, seed string) string {
	if controlPlane.InContainer {
		return "Ichor connects to each node directly, and Docker Desktop has no route to containers; import only the control plane with --nodes " + seed
	}
	return "Ichor connects to each node directly; choose nodes and addresses with --nodes"
}

func shortName(hostname string) string {
	name, _, _ := strings.Cut(hostname, ".")
	return name
}

// membersOf combines cluster discovery, which may be disabled, with etcd's member list.
func membersOf(o talos.Observation) []talos.DiscoveredMember {
	members := slices.Clone(o.Discovery)
	for _, peer := range o.Etcd.Members {
		if slices.ContainsFunc(o.Discovery, func(m talos.DiscoveredMember) bool { return shortName(m.Name) == shortName(peer.Name) }) {
			continue
		}
		member := talos.DiscoveredMember{Name: peer.Name}
		for _, text := range peer.PeerURLs {
			if address, err := url.Parse(text); err == nil {
				member.Addresses = append(member.Addresses, address.Hostname())
			}
		}
		members = append(members, member)
	}
	return members
}
