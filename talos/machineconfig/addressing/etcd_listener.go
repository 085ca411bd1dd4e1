package addressing

import (
	"net/netip"
	"slices"
)

// MovesEtcdListener reports whether other settings change the static addresses on which etcd listens, or
// whether it may listen on a leased one. Without listen subnets, it listens on all addresses.
func (s Settings) MovesEtcdListener(to Settings) bool {
	if len(s.EtcdListening.Subnets) == 0 {
		return false
	}
	return s.leased != to.leased || !slices.Equal(s.staticListeners(), to.staticListeners())
}

func (s Settings) staticListeners() (ips []netip.Addr) {
	for _, a := range s.EtcdListening.Filter(s.static) {
		ips = append(ips, a.IP())
	}
	slices.SortFunc(ips, netip.Addr.Compare)
	return ips
}
