package recovery

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// Without discovery, a control plane that has just booted looks for etcd only at the cluster endpoint.
// If that is the address of a machine without etcd, none can join. The restore then adds a member's
// addresses to the joiner's config in try mode, which Talos reverts by itself.

// factConfig is the digest of the config to which a machine returns after ActTryEndpoint.
const factConfig = "config"

// tryEndpoint returns the call for a joiner that knows no address of a member, if it can take one.
// reference is the ID of a member of the etcd that it must join.
func (d *decision) tryEndpoint(name, reference string) nextStep {
	seen := d.Seen[name]
	if seen.Etcd.Service != "Preparing" || seen.Active == nil || seen.BootID == "" || d.triesEndpoint(name) {
		return nextStep{}
	}
	if len(seen.Active.DiscoveryServiceConfigs()) > 0 && len(seen.Discovery) > 1 {
		return nextStep{}
	}
	addresses := d.memberAddresses(reference)
	knows := func(address netip.Addr) bool { return slices.Contains(seen.Etcd.JoinAddresses, address.String()) }
	if len(addresses) == 0 || slices.ContainsFunc(addresses, knows) {
		return nextStep{}
	}
	if !talosrelease.AtLeast(seen.TalosVersion, talosrelease.OfKind(render.StaticEndpointsKind)) {
		return nextStep{}
	}
	if last := d.m.last(ActTryEndpoint, name); last != nil && last.BootID == seen.BootID && d.since(last) < d.Timing.Trace {
		return nextStep{} // A second try during the first would keep Talos from reverting that.
	}
	step := d.act(ActTryEndpoint, name, map[string]string{"data": "absent", factConfig: seen.ActiveDigest},
		fmt.Sprintf("%s looks for etcd only at %s; giving it the address of a member", name, describeAddresses(seen.Etcd.JoinAddresses)))
	step.Action.Addresses = addresses
	return step
}

func describeAddresses(addresses []string) string {
	if len(addresses) == 0 {
		return "the cluster endpoint"
	}
	return strings.Join(addresses, ", ")
}

// triesEndpoint reports whether Talos has yet to revert the last ActTryEndpoint.
func (d *decision) triesEndpoint(name string) bool {
	seen, last := d.Seen[name], d.m.last(ActTryEndpoint, name)
	if last == nil || last.BootID != seen.BootID || d.certainly(last) > d.Timing.Broken {
		return false
	}
	return seen.ActiveDigest != last.Facts[factConfig]
}

// memberAddresses returns the addresses that the voters advertise, as the member reference lists them.
func (d *decision) memberAddresses(reference string) (addresses []netip.Addr) {
	for _, m := range d.m.Machines {
		etcd := d.Seen[m.Name].Etcd
		if hexID(etcd.MemberID) != reference {
			continue
		}
		for _, member := range etcd.Members {
			if member.Learner {
				continue
			}
			for _, url := range member.PeerURLs {
				_, host, _ := strings.Cut(url, "://")
				if peer, err := netip.ParseAddrPort(host); err == nil {
					addresses = append(addresses, peer.Addr())
				}
			}
		}
	}
	return addresses
}

func (r *Run) sendEndpoint(ctx context.Context, s Session, a *action) error {
	edited, err := render.AddStaticEndpoints(r.seen[a.Machine].Active, a.Addresses)
	if err != nil {
		return fmt.Errorf("%w: %w", err, connection.ErrNotSent)
	}
	return s.ApplyConfig(ctx, talos.ApplyRequest{Config: edited.Bytes, Mode: talos.ApplyTry, TryFor: r.Timing.Trace})
}
