package model

import (
	"slices"
	"strings"
)

// ContainerdTrusts reports whether containerd has a root certificate. It reads them only when it starts.
func (m *Machine) ContainerdTrusts(certificate string) bool {
	return m.bootConfig != nil && strings.Contains(strings.Join(m.bootConfig.Provider.TrustedRoots().ExtraTrustedRootCertificates(), ""), certificate)
}

// AdvertisesNodeAddress reports whether the API server advertises the Node's present address. It keeps the one that it started with.
func (m *Machine) AdvertisesNodeAddress() bool {
	return slices.Equal(m.links().Kubelet(m.bootConfig.Provider), m.links().Kubelet(m.Active.Provider))
}
