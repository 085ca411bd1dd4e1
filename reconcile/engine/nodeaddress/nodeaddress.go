// Package nodeaddress finds the settings of a machine config that select none of a machine's addresses.
//
// Talos accepts such a config and keeps the address that it selected earlier. The kubelet or etcd
// therefore works until the next boot, and then never starts.
package nodeaddress

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/addressing"
)

// mostListed limits the addresses in a message.
const mostListed = 4

// Mismatch is a setting that selects no address.
type Mismatch struct {
	// Service is "kubelet" or "etcd".
	Service string
	// Message names the setting and the addresses. It omits the subnets, which may come from an encrypted patch.
	Message string
}

// selection is a service's filter.
type selection struct {
	service string
	addressing.Selection
}

// Mismatches returns at most one Mismatch for each service. It returns none if the config or the addresses are not known.
func Mismatches(c config.Provider, o talos.Observation) (found []Mismatch) {
	if !readable(c) || len(o.Addresses) == 0 {
		return nil
	}
	settings := addressing.Of(c)
	// A machine holds a virtual IP only for a time.
	own := slices.DeleteFunc(Reported(o), func(a addressing.Address) bool { return settings.IsVirtual(a.IP()) })
	usable := slices.DeleteFunc(slices.Clone(own), func(a addressing.Address) bool { return settings.InKubernetes(a.IP()) })
	for _, s := range []selection{{"kubelet", settings.Kubelet}, {"etcd", settings.EtcdAdvertised}, {"etcd", settings.EtcdListening}} {
		reported := slices.ContainsFunc(found, func(m Mismatch) bool { return m.Service == s.service })
		if !reported && len(s.Subnets) > 0 && len(s.Filter(usable)) == 0 {
			found = append(found, Mismatch{s.service, printable.Text(s.describe(own))})
		}
	}
	return found
}

// Reported returns the addresses that a machine shows, in Talos's order.
func Reported(o talos.Observation) (all []addressing.Address) {
	for _, text := range o.Addresses {
		ip, err := netip.ParseAddr(text)
		if err != nil {
			continue
		}
		a := addressing.At(ip)
		if link, found := o.AddressLinks[text]; found {
			a = addressing.OnLink(link.Name, link.Prefix)
		}
		a.External = slices.Contains(o.External, text)
		all = append(all, a)
	}
	return all
}

func readable(c config.Provider) bool {
	return c != nil && c.Machine() != nil && c.K8sNodeConfig() != nil && c.K8sNetworkConfig() != nil
}

// Runs reports whether the service still runs on a machine, with the address that Talos has kept.
func (m Mismatch) Runs(o talos.Observation) bool {
	service, _ := talos.ServiceNamed(o.Services, m.Service)
	return service.State == "Running"
}

// Stranded describes a service that runs on a machine now, and has no address under a config, or returns "".
func Stranded(c config.Provider, o talos.Observation) string {
	for _, m := range Mismatches(c, o) {
		if m.Runs(o) {
			return m.Message
		}
	}
	return ""
}

func (s selection) describe(own []addressing.Address) string {
	var addresses []string
	for _, a := range own {
		if s.External || !a.External {
			addresses = append(addresses, a.IP().String())
		}
	}
	listed := plural.List(addresses, mostListed)
	if len(s.Filter(own)) > 0 {
		return fmt.Sprintf("%s cannot start after a boot, because Talos ignores addresses inside the pod and service networks, and the machine has %s", s.service, listed)
	}
	return fmt.Sprintf("%s cannot start after a boot, because %s matches none of the machine's addresses (%s)", s.service, s.Setting, listed)
}

// EtcdListens returns the addresses to which a machine's config confines etcd. It returns none if etcd
// listens on every address, or if that is not known.
func EtcdListens(o talos.Observation) (addresses []string) {
	if !readable(o.Active) {
		return nil
	}
	settings := addressing.Of(o.Active)
	if len(settings.EtcdListening.Subnets) == 0 {
		return nil
	}
	for _, a := range settings.EtcdListening.Filter(settings.Observed(Reported(o))) {
		addresses = append(addresses, a.IP().String())
	}
	return addresses
}
