package ingress

import (
	"fmt"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// MayLockOut reports whether a change could close the Talos API to Ichor. The address that a machine
// sees for Ichor is not known, so that is any change of the port's rules, unless it opens the port to everyone.
// A new list of a link's destinations counts too, because the link that Ichor uses is not known either.
func MayLockOut(before, after Host) bool {
	if after.destinations != "" && after.destinations != before.destinations {
		return true
	}
	return before.talosAPIRules() != after.talosAPIRules() && !after.opensTalosAPI()
}

func (h Host) talosAPIRules() string {
	key := fmt.Sprint(h.blocks)
	for _, r := range h.rules {
		if r.covers(nethelpers.ProtocolTCP, constants.ApidPort) {
			key += fmt.Sprint(r.subnets, r.except)
		}
	}
	return key
}

// opensTalosAPI tests both ends of each address family, which only a rule for all addresses admits.
func (h Host) opensTalosAPI() bool {
	admits := func(address string) bool {
		return h.admits(addressing.At(netip.MustParseAddr(address)).Within, nethelpers.ProtocolTCP, constants.ApidPort) == open
	}
	allIPv4 := admits("0.0.0.1") && admits("255.255.255.254")
	allIPv6 := admits("::2") && admits("ffff::1")
	return allIPv4 || allIPv6
}
