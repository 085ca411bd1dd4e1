package machined

import (
	"errors"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/test/talossim/kubeapi"
)

// kubeletPort is the machine's world.KubeletPort.
func (m *Machine) kubeletPort(from netip.Addr) error {
	p := m.conf.current()
	filtered := !m.cfg.World.Network.Admits(from, m.cfg.Address, constants.KubeletPort)
	switch {
	case filtered || !m.cfg.World.Network.Reachable(from, m.cfg.Address):
		return kubeapi.ErrDropped
	case p == nil || !m.services.isUp("kubelet"):
		return errors.New("connection refused")
	case requestsServingCert(p) && !m.hasServingCert(kubernetesCAs(p)):
		return errors.New("remote error: tls: internal error")
	}
	return nil
}

// hasNodeIP reports whether Talos has selected a node IP in this boot. It keeps the last one if no
// address matches any more (controllers/k8s/nodeip.go).
func (m *Machine) hasNodeIP() bool {
	p := m.conf.current()
	if p == nil || p.K8sNodeConfig() == nil {
		return false
	}
	if m.addressUsable() && len(m.addresses().Kubelet(p)) > 0 {
		m.kubelet.nodeIP.Store(true)
	}
	return m.kubelet.nodeIP.Load()
}
