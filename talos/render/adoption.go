package render

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// WithoutAdditions removes what Ichor adds to every config: the state annotation, and the machine's
// host among the certificate names. It also removes the redundant "auto: off" that other tools
// write beside a static hostname.
func WithoutAdditions(provider config.Provider, host string) (config.Provider, error) {
	return edit(withoutAnnotation(provider), func(d *draft) error {
		if main := d.main(); main != nil && main.MachineConfig != nil {
			names := &main.MachineConfig.MachineCertSANs
			*names = slices.DeleteFunc(*names, func(name string) bool { return name == host })
		}
		name := documentOf[*network.HostnameConfigV1Alpha1](d)
		if name != nil && name.ConfigHostname != "" && name.AutoHostname() == nethelpers.AutoHostnameKindOff {
			name.ConfigAuto = nil
		}
		return nil
	})
}

// Equivalent reports whether two configs of the machine at host are equal after [WithoutAdditions].
func Equivalent(a, b config.Provider, host string) (bool, error) {
	a, err := WithoutAdditions(a, host)
	if err != nil {
		return false, err
	}
	if b, err = WithoutAdditions(b, host); err != nil {
		return false, err
	}
	return Equal(a, b)
}
