package machined

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	configres "github.com/siderolabs/talos/pkg/machinery/resources/config"
	etcdres "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	"sigs.k8s.io/yaml"
)

// configChanged makes everything follow a config that has become active.
func (m *Machine) configChanged(old, now config.Provider) {
	m.volumes.locate()
	m.publishUserVolumes(now)
	m.publishHostname()
	m.publishMachineType()
	if now.RawV1Alpha1() == nil {
		return
	}
	m.publishCluster(now)
	m.publishSecrets(now)
	m.publishEndpoint(now)
	m.followEtcdConfig(now)
	m.kube.publishComponents(now)
	m.publishManifests(now)
	kubeletChanged := m.publishKubelet(now)
	m.front.refresh()
	if old != nil && old.RawV1Alpha1() != nil && (kubeletChanged || !bytes.Equal(kubeletInputs(old), kubeletInputs(now))) {
		m.kube.restartKubelet()
	}
	m.status.poke()
}

// publishMachineType: the type exists from the start, and is unknown without a config.
func (m *Machine) publishMachineType() {
	r := configres.NewMachineType()
	r.SetMachineType(m.conf.machineType())
	m.put(r)
}

func (m *Machine) publishCluster(p config.Provider) {
	info := cluster.NewInfo()
	info.TypedSpec().ClusterID, info.TypedSpec().ClusterName = clusterID(p), p.K8sClusterConfig().ClusterName()
	m.put(info)
	if name := m.hostname(); name != "" {
		nodename := k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID)
		nodename.TypedSpec().Nodename = name
		nodename.TypedSpec().SkipNodeRegistration = p.K8sNodeConfig().SkipNodeRegistration()
		m.put(nodename)
		if p.Machine().Type().IsControlPlane() {
			spec := etcdres.NewSpec(etcdres.NamespaceName, etcdres.SpecID)
			s := spec.TypedSpec()
			s.Name, s.Image = name, p.EtcdMemberConfig().Image()
			s.ExtraArgs = argValues[etcdres.ArgValues](p.EtcdMemberConfig().ExtraArgs())
			s.AdvertisedAddresses = []netip.Addr{m.cfg.Address}
			s.ListenPeerAddresses, s.ListenClientAddresses = s.AdvertisedAddresses, s.AdvertisedAddresses
			m.put(spec)
		}
	}
}

func (m *Machine) publishSecrets(p config.Provider) {
	security := p.Machine().Security()
	root := secrets.NewOSRoot(secrets.OSRootID)
	spec := root.TypedSpec()
	spec.IssuingCA, spec.AcceptedCAs, spec.Token = security.IssuingCA(), slices.Clone(security.AcceptedCAs()), security.Token()
	if spec.IssuingCA != nil {
		spec.AcceptedCAs = append(spec.AcceptedCAs, &x509.PEMEncodedCertificate{Crt: spec.IssuingCA.Crt})
		if len(spec.IssuingCA.Key) == 0 {
			spec.IssuingCA = nil // a worker only accepts
		}
	}
	ips, names, _ := m.front.sans()
	for _, ip := range ips {
		if addr, ok := netip.AddrFromSlice(ip); ok {
			spec.CertSANIPs = append(spec.CertSANIPs, addr.Unmap())
		}
	}
	spec.CertSANDNSNames = names
	m.put(root)
}

// publishEndpoint resolves the cluster endpoint of the config.
func (m *Machine) publishEndpoint(p config.Provider) {
	var addrs []netip.Addr
	if u := p.K8sClusterConfig().ClusterEndpoint(); u != nil {
		if a, err := netip.ParseAddr(u.Hostname()); err == nil {
			addrs = append(addrs, a)
		} else if ips, err := (&net.Resolver{}).LookupNetIP(m.ctx, "ip4", u.Hostname()); err == nil {
			addrs = append(addrs, ips...)
		}
	}
	m.putEndpoint(k8s.ControlPlaneKubernetesEndpointsID, addrs)
	var static []netip.Addr
	if listed := p.StaticEndpointsConfig(); listed != nil {
		static = slices.Clone(listed.Addresses())
	}
	m.putEndpoint(k8s.ControlPlaneStaticEndpointsID, static)
}

// kubeletInputs is what the kubelet has to be restarted for.
func kubeletInputs(p config.Provider) []byte {
	inputs := []any{p.K8sKubeletConfig(), p.K8sNodeConfig().NodeIP(), controlPlaneTaints(p), string(kubernetesCAs(p)), p.K8sClusterConfig().ClusterEndpoint()}
	if network := p.K8sNetworkConfig(); network != nil {
		inputs = append(inputs, network.DNSDomain(), network.PodCIDRs(), network.ServiceCIDRs())
	}
	out, _ := yaml.Marshal(inputs) // what can't be encoded can't have been decoded
	return out
}
