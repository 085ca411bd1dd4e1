package sealed

import (
	"net/netip"
	"regexp"
	"strings"
)

var (
	// ipAddress matches what may be an IP address, with its prefix length if it has one.
	ipAddress = regexp.MustCompile(`(\b\d{1,3}(?:\.\d{1,3}){3}\b|\b[[:xdigit:]]{1,4}(?::[[:xdigit:]]{0,4}){2,7})(/\d{1,3}\b)?`)
	// nameWithPort matches a value such as vpn.example.com:51820.
	nameWithPort = regexp.MustCompile(`^([\w-]+(?:\.[\w-]+)+):\d{1,5}$`)
)

// hostsIn returns the addresses in a line, also as Talos writes them, or the name before a port.
// It leaves out the addresses that identify no host.
func hostsIn(line string) (hosts []string) {
	if !strings.ContainsAny(line, ".:") {
		return nil
	}
	for _, match := range ipAddress.FindAllStringSubmatch(line, -1) {
		address, err := netip.ParseAddr(match[1])
		if err != nil || address.IsLoopback() || address.IsUnspecified() {
			continue
		}
		network, err := netip.ParsePrefix(match[0])
		if err == nil && !network.IsSingleIP() && network == network.Masked() {
			hosts = append(hosts, match[0], network.String())
			continue
		}
		hosts = append(hosts, match[1], address.String())
	}
	if match := nameWithPort.FindStringSubmatch(line); match != nil && !IsOrdinary(match[1]) && !addresses.MatchString(match[1]) {
		hosts = append(hosts, match[1])
	}
	return hosts
}
