package model

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/talos"
)

// followAddress moves the machine to the static address of its active config, or back to its DHCP
// lease. Like Talos, it then updates the peer URL of its etcd member.
func (m *Machine) followAddress() {
	static := ""
	if m.Active != nil {
		static = m.Active.address
	}
	if static == "" && m.lease == "" {
		return
	}
	m.lease = cmp.Or(m.lease, m.IP)
	if m.IP == cmp.Or(static, m.lease) {
		return
	}
	m.IP = cmp.Or(static, m.lease)
	if m.Node != nil {
		m.Node.Addresses = []string{m.IP}
	}
	if m.Etcd != nil {
		if n := slices.IndexFunc(m.Etcd.Members, func(member talos.EtcdMember) bool { return member.ID == m.Member }); n >= 0 {
			m.Etcd.Members[n].PeerURLs = []string{"https://" + m.IP + ":2380"}
		}
	}
}
