package model

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
)

// waitingFor starts the message of a service whose conditions do not hold.
const waitingFor = "Waiting for "

// timeInSync reports whether a time server has answered in this boot.
func (m *Machine) timeInSync() bool {
	if m.timeServerAnswers() {
		m.syncedBoot = m.Boot
	}
	return m.syncedBoot == m.Boot
}

func (m *Machine) timeServerAnswers() bool {
	if m.Active != nil && !m.Active.uplink.GetsTime() {
		return false
	}
	return m.OnlyTimeServer == "" || bytes.Contains(m.Active.Bytes, []byte(m.OnlyTimeServer))
}

// addressIgnored reports whether the machine's address is in the pod or service network. Talos gives
// such an address to neither etcd nor the kubelet.
func (m *Machine) addressIgnored() bool {
	if m.Active.Provider == nil || m.Active.Provider.K8sNetworkConfig() == nil {
		return false
	}
	network := m.Active.Provider.K8sNetworkConfig()
	address, err := netip.ParseAddr(m.IP)
	return err == nil && slices.ContainsFunc(slices.Concat(network.PodCIDRs(), network.ServiceCIDRs()), func(p netip.Prefix) bool {
		return p.Contains(address)
	})
}

// unmetCondition returns what keeps etcd and the kubelet from starting, as etcd's service names it, or "".
func (m *Machine) unmetCondition() string {
	switch {
	case !m.timeInSync():
		return "time sync"
	case m.addressIgnored(), !m.inSubnets(m.Active.etcdSubnets):
		return "etcd spec"
	}
	return ""
}

// etcdAwaitsCondition reports whether the etcd service is loaded, and has not begun to prepare.
func (m *Machine) etcdAwaitsCondition() bool {
	return m.Service == "Waiting" && strings.HasPrefix(m.ServiceMessage, waitingFor)
}

// startEtcdService prepares the loaded service once its conditions hold. A bootstrap that it was
// loaded for stays pending until then, also across config changes.
func (m *Machine) startEtcdService() {
	unmet := m.unmetCondition()
	if unmet == "" {
		m.SetEtcdService("Preparing", "running pre state")
		m.pullEtcd()
	} else if m.Service != "Waiting" || m.ServiceMessage != waitingFor+unmet {
		m.SetEtcdService("Waiting", waitingFor+unmet)
	}
}
