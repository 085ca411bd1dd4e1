package kube

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Identity describes a machine for [Match].
type Identity struct {
	Name string
	// SameUUID reports whether uuid belongs to the machine.
	SameUUID func(uuid string) bool
	// UUID is optional. It spares SameUUID the Nodes whose UUID has another last field.
	UUID string
	// Names are candidate Node names from any source, including the machine itself.
	Names []string
	// Declared are names and addresses from sources other than the machine itself.
	Declared []string
}

// Match returns each machine's Node and the Nodes that match no machine.
//
// A Node matches if its kubelet reports the machine's UUID. If several do, only one with the
// machine's name can match. If none does, a Node with the machine's name matches, provided that it
// reports no other machine's UUID and has a declared name or address. Trusting self-reported names
// alone would let a compromised machine get another's Node drained and deleted.
//
// For an unmatched machine that may nevertheless have a Node, doubts holds the reason.
func Match(machines []Identity, nodes []Node) (of map[string]Node, strangers []Node, doubts map[string]string) {
	of, doubts = map[string]Node{}, map[string]string{}
	taken := map[string]bool{}                                // Nodes that are some machine's
	claimed, claiming := map[string]bool{}, map[string]bool{} // machines whose UUID some Node reports, and Nodes that report a machine's
	take := func(machine string, found []Node) bool {
		if len(found) != 1 {
			return false
		}
		of[machine], taken[found[0].Name] = found[0], true
		return true
	}
	byLastField := map[string][]Node{}
	for _, n := range nodes {
		byLastField[lastField(n.SystemUUID)] = append(byLastField[lastField(n.SystemUUID)], n)
	}
	for _, m := range machines {
		candidates := nodes
		if m.UUID != "" {
			candidates = byLastField[lastField(m.UUID)]
		}
		claims := xslices.Filter(candidates, func(n Node) bool { return m.SameUUID(n.SystemUUID) })
		for _, n := range claims {
			claimed[m.Name], claiming[n.Name] = true, true
		}
		its := claims
		if len(claims) > 1 {
			its = xslices.Filter(claims, m.isCalled)
		}
		if !take(m.Name, its) && len(claims) > 1 {
			doubts[m.Name] = fmt.Sprintf("%d Nodes report the UUID of %s (%s); delete those that do not belong to it", len(claims), m.Name, namesOf(claims))
		}
	}
	for _, m := range machines {
		if claimed[m.Name] {
			continue
		}
		called := xslices.Filter(nodes, func(n Node) bool { return !claiming[n.Name] && !taken[n.Name] && m.isCalled(n) })
		if !take(m.Name, xslices.Filter(called, m.declares)) && len(called) > 0 {
			doubts[m.Name] = fmt.Sprintf("Node %s matches the name of %s but not its UUID or address; if it is the "+
				"right Node, set spec.hostname to that name or spec.endpoint to the Node's address", called[0].Name, m.Name)
		}
	}
	return of, xslices.Filter(nodes, func(n Node) bool { return !taken[n.Name] }), doubts
}

// lastField returns the part of a UUID that is the same in either byte order.
func lastField(uuid string) string { return strings.ToLower(uuid[strings.LastIndexByte(uuid, '-')+1:]) }

func namesOf(nodes []Node) string {
	names := xslices.Map(nodes, func(n Node) string { return n.Name })
	return strings.Join(firstOf(names), ", ")
}

func (m Identity) isCalled(n Node) bool {
	return slices.ContainsFunc(m.Names, func(name string) bool { return name != "" && strings.EqualFold(name, n.Name) })
}

func (m Identity) declares(n Node) bool {
	return slices.ContainsFunc(m.Declared, func(is string) bool {
		return is != "" && (strings.EqualFold(is, n.Name) || slices.ContainsFunc(n.Addresses, func(at string) bool { return sameAddress(is, at) }))
	})
}

// sameAddress compares addresses however they are written.
func sameAddress(a, b string) bool {
	one, err := netip.ParseAddr(a)
	if err != nil {
		return strings.EqualFold(a, b)
	}
	other, err := netip.ParseAddr(b)
	return err == nil && one.Unmap() == other.Unmap()
}
