package virtualip

import (
	"net/netip"
	"net/url"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// HeldBy returns a virtual IP that a machine holds, or "".
func HeldBy(seen core.Seen) string {
	return xslices.First(vipsOf(seen), func(vip string) bool { return slices.Contains(seen.Addresses, vip) })
}

// MayHold reports whether a machine's active config makes it a candidate for a virtual IP.
func MayHold(seen core.Seen, vip string) bool { return slices.Contains(vipsOf(seen), vip) }

// OfEndpoint returns the virtual IP that spec.endpoint names, or "", and whether an observed
// machine holds it.
func OfEndpoint(in *core.Input) (vip string, held bool) {
	endpoint, err := url.Parse(in.Cluster.Endpoint())
	if err != nil {
		return "", false
	}
	for _, name := range core.ControlPlaneNames(in) {
		if seen, _ := in.Observed(name); MayHold(seen, endpoint.Hostname()) {
			vip = endpoint.Hostname()
			held = held || slices.Contains(seen.Addresses, vip)
		}
	}
	return vip, held
}

// AlarmWarning describes what an etcd alarm does to a virtual IP. To campaign for it, a machine
// needs a new etcd lease, which the alarm refuses.
func AlarmWarning(vip string) string {
	return "a control plane that restarts cannot hold the virtual IP " + vip + " until the alarm is disarmed, so the endpoint goes down when the last one restarts"
}

func vipsOf(seen core.Seen) (vips []string) {
	if seen.Active == nil || seen.Active.Machine() == nil || !seen.Active.Machine().Type().IsControlPlane() {
		return nil
	}
	for _, text := range addressing.VirtualIPs(seen.Active) {
		if vip, err := netip.ParseAddr(text); err == nil {
			vips = append(vips, vip.String())
		}
	}
	return vips
}
