package core

import (
	"net/netip"
	"slices"

	"ichor.maesh.dev/talos"
)

// HeldVIP returns a virtual IP that a machine holds, or "".
func HeldVIP(seen Seen) string {
	for _, vip := range vipsOf(seen) {
		if slices.Contains(seen.Addresses, vip) {
			return vip
		}
	}
	return ""
}

// MayHold reports whether a machine's active config makes it a candidate for a virtual IP.
func MayHold(seen Seen, vip string) bool { return slices.Contains(vipsOf(seen), vip) }

func vipsOf(seen Seen) (vips []string) {
	if seen.Active == nil || seen.Active.Machine() == nil || !seen.Active.Machine().Type().IsControlPlane() {
		return nil
	}
	for _, text := range talos.VirtualIPs(seen.Active) {
		if vip, err := netip.ParseAddr(text); err == nil {
			vips = append(vips, vip.String())
		}
	}
	return vips
}
