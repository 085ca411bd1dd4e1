package talos

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/meta"
	"github.com/siderolabs/talos/pkg/machinery/redactable"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/links"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// readLinks reads the network that a config has to fit.
func (s *Session) readLinks(ctx context.Context) (func(*Observation), error) {
	all, err := list[*network.LinkStatus](ctx, s.state, network.NamespaceName, network.LinkStatusType)
	if err != nil {
		return nil, err
	}
	addresses, err := list[*network.AddressStatus](ctx, s.state, network.NamespaceName, network.AddressStatusType)
	if err != nil {
		return nil, err
	}
	external, err := s.hasExternalNetwork(ctx)
	if err != nil {
		return nil, err
	}
	inventory := &links.Inventory{Links: all, Addresses: map[string][]netip.Prefix{}, External: external}
	for _, address := range addresses {
		spec := address.TypedSpec()
		inventory.Addresses[spec.LinkName] = append(inventory.Addresses[spec.LinkName], spec.Address)
	}
	return func(o *Observation) { o.Links = inventory }, nil
}

// hasExternalNetwork reports whether something other than the config may give the machine an address.
func (s *Session) hasExternalNetwork(ctx context.Context) (bool, error) {
	platform, err := s.bootedPlatform(ctx)
	if err != nil {
		return false, err
	}
	if platform != "" && platform != imagename.Metal {
		return true, nil
	}
	// From Talos 1.15, a reader may get this key only without its value. That it exists is enough.
	_, err = get[*runtimeres.MetaKey](redactable.WithMode(ctx, redactable.ModeAccept), s.state, runtimeres.NamespaceName, runtimeres.MetaKeyType, runtimeres.MetaKeyTagToID(meta.MetalNetworkPlatformConfig))
	if err == nil || errors.Is(err, connection.ErrRedacted) {
		return true, nil
	}
	if !errors.Is(err, errMissing) {
		return false, err
	}
	cmdline, err := s.cmdline(ctx)
	return configuresNetwork(strings.Fields(cmdline)), err
}

// configuresNetwork reports whether kernel arguments set an address or create a link.
func configuresNetwork(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		key, _, _ := strings.Cut(arg, "=")
		return slices.Contains([]string{"ip", "bond", "vlan", "siderolink.api"}, key)
	})
}

// CheckLinks returns what is wrong with the links of a rendered config on this machine, or "". harmful is
// set if that would certainly strand a new machine, or leave its virtual IP unserved.
func (o Observation) CheckLinks(name string, rendered *render.Rendered) (problem string, harmful bool) {
	if o.Links == nil {
		return "", false
	}
	result, inventory, otherKernel := o.resolveLinks(rendered)
	if inventory.External && len(result.Missing) == 0 {
		return "", false
	}
	return result.Describe(name, inventory), result.Harmful(inventory, otherKernel)
}

// CheckVirtualIP returns why this machine could not serve the virtual IP of a rendered config. It
// returns "" if it could, or if its links were not read.
func (o Observation) CheckVirtualIP(name string, rendered *render.Rendered) string {
	if o.Links == nil {
		return ""
	}
	result, inventory, _ := o.resolveLinks(rendered)
	if !result.VIP {
		return ""
	}
	return links.Result{Missing: result.Missing, VIP: true}.Describe(name, inventory)
}

// resolveLinks needs o.Links. otherKernel is set if the config installs a system whose links may differ.
func (o Observation) resolveLinks(rendered *render.Rendered) (_ links.Result, _ *links.Inventory, otherKernel bool) {
	inventory, installer := *o.Links, rendered.Installer
	inventory.Endpoint, _ = netip.ParseAddr(rendered.Host) // A DNS name is not checked.
	inventory.LiteralAliases = !talosrelease.AtLeast(installer.Version, "v1.13")
	var args []string
	if install := rendered.Config.Machine().Install(); install != nil {
		args = install.ExtraKernelArgs()
	}
	inventory.External = inventory.External || configuresNetwork(args)
	renames := slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "net.ifnames") })
	otherKernel = o.Preinstalled != fact.Yes && (renames || semver.MajorMinor(installer.Version) != semver.MajorMinor(o.TalosVersion) || installer.SameSchematic(o.Installation) == fact.No)
	return links.Check(rendered.Config, &inventory), &inventory, otherKernel
}

// AddressLink is the link that has an address.
type AddressLink struct {
	Name string
	// Prefix is the address with the length of its network.
	Prefix netip.Prefix
}

// addressLinks is the result of readAddressLinks for some addresses.
type addressLinks struct {
	addresses []string
	links     map[string]AddressLink
}

// readAddressLinks returns the links of a machine's addresses, or nil if it has no choice between addresses.
// They are read again only when the addresses change, so that an idle machine costs no further request.
func (s *Session) readAddressLinks(ctx context.Context, addresses []string) (map[string]AddressLink, error) {
	if len(addresses) < 2 {
		return nil, nil
	}
	if known := s.addressLinks.Load(); known != nil && slices.Equal(known.addresses, addresses) {
		return known.links, nil
	}
	all, err := list[*network.AddressStatus](ctx, s.state, network.NamespaceName, network.AddressStatusType)
	if err != nil {
		return nil, err
	}
	found := map[string]AddressLink{}
	for _, status := range all {
		spec := status.TypedSpec()
		address := spec.Address.Addr().String()
		// A CNI may repeat a link's address on a device of its own, without the network.
		if earlier, repeated := found[address]; !repeated || spec.Address.Bits() < earlier.Prefix.Bits() {
			found[address] = AddressLink{Name: spec.LinkName, Prefix: spec.Address}
		}
	}
	s.addressLinks.Store(&addressLinks{addresses: slices.Clone(addresses), links: found})
	return found, nil
}
