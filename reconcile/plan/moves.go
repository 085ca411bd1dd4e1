package plan

import (
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// noteMoves explains changes to a machine's address or hostname.
func (c *clusterPlan) noteMoves(in core.Input) {
	c.noteMovedMembers(in)
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if strings.Contains(in.Seen[name].Config.Why, core.FieldHostname) {
			c.note("%s registers a new Kubernetes Node; local volumes and labels set outside Git stay with the old one, which you must delete", name)
		}
		c.noteNodeAddress(m, in.Seen[name])
		record := in.State.Machines[name]
		if record == nil || !record.Managed || record.Address == "" || record.Address == m.Spec.Endpoint {
			continue
		}
		c.note("%s moves from %s to %s; a patch, DHCP or DNS must give it that address, and Ichor tries both until then", name, record.Address, m.Spec.Endpoint)
		if endpoint, err := url.Parse(in.Cluster.Endpoint()); err == nil && endpoint.Hostname() == core.Host(record.Address) {
			c.note("the cluster's endpoint is the old address of %s; move it to a virtual IP or DNS name first", name)
		}
	}
}

// noteNodeAddress says what only the machine's addresses can show, which an offline plan does not have.
func (c *clusterPlan) noteNodeAddress(m *schema.TalosMachine, seen core.Seen) {
	if c.options.Look != nil || !core.IsControlPlane(m) || seen.Active == nil || seen.Config.Diff == "" || seen.Config.NeedsReboot {
		return
	}
	desired, err := c.after.compare.Desired(m, seen.Observation)
	if err == nil && !slices.Equal(addressing.Of(seen.Active).Kubelet.Subnets, addressing.Of(desired.Config).Kubelet.Subnets) {
		c.note("a control plane reboots if the new subnets select another address for its Node; 'ichor plan --live' shows whether they do")
	}
}

// noteMovedMembers warns if too few etcd members keep their addresses to be a quorum. A sole member
// has no peer to find.
func (c *clusterPlan) noteMovedMembers(in core.Input) {
	var moved []string
	members := 0
	for _, m := range in.Cluster.Machines {
		record := in.State.Machines[m.Metadata.Name]
		if record == nil || record.MemberID == "" {
			continue
		}
		members++
		if record.Address != "" && core.Host(record.Address) != core.Host(m.Spec.Endpoint) {
			moved = append(moved, m.Metadata.Name)
		}
	}
	if members < 2 || members-len(moved) > members/2 {
		return
	}
	c.note("%d of %d etcd members move (%s), and they know each other by address: unless they move one at a time while connected, "+
		"etcd loses quorum until they have their old addresses again, or until a restore, which wipes the control planes",
		len(moved), members, plural.List(moved, 7))
}
