package machined

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// discoveryLag is how long news takes to and from the discovery service.
const discoveryLag = 3 * time.Second

// discover tells the discovery service about the machine and shows what it tells about the others.
func (m *Machine) discover(ctx context.Context) {
	var shown []cluster.AffiliateSpec
	for m.pace.Sleep(ctx, discoveryLag) == nil {
		p := m.conf.current()
		if p == nil {
			continue
		}
		if len(p.DiscoveryServiceConfigs()) == 0 {
			m.watchAPIServers(p)
			continue
		}
		if m.cfg.World.Network.Link(m.cfg.Address).Partitioned() {
			continue
		}
		id := clusterID(m.conf.current())
		if own := m.affiliate(); own.NodeID != "" && own.Nodename != "" && !m.status.leaving() {
			m.cfg.World.Discovery.Publish(id, own)
		}
		if listed := m.cfg.World.Discovery.List(id); len(shown) == 0 || !reflect.DeepEqual(listed, shown) {
			m.showAffiliates(listed)
			shown = listed
		}
	}
}

// watchAPIServers publishes the API servers that the cluster endpoint names. Talos keeps the last list
// of a boot while the endpoint is down.
func (m *Machine) watchAPIServers(p config.Provider) {
	endpoint, found := get(m.ctx, m.st, k8s.NewEndpoint(k8s.ControlPlaneNamespaceName, k8s.ControlPlaneKubernetesEndpointsID))
	if !found || !m.conf.machineType().IsControlPlane() {
		return
	}
	servers := m.cfg.World.Kubernetes.APIs(clusterID(p))
	if slices.Contains(servers, endpoint.TypedSpec().Addresses[0]) {
		m.putEndpoint(k8s.ControlPlaneAPIServerEndpointsID, servers)
	}
}

func (m *Machine) affiliate() cluster.AffiliateSpec {
	t := m.conf.machineType()
	spec := cluster.AffiliateSpec{
		NodeID: m.nodeID(), Addresses: []netip.Addr{m.cfg.Address}, Hostname: m.hostname(), Nodename: m.hostname(),
		OperatingSystem: "Talos (" + m.release.Version + ")", MachineType: t,
	}
	if t.IsControlPlane() {
		spec.ControlPlane = &cluster.ControlPlane{APIServerPort: m.conf.current().K8sAPIServerConfig().APIPort()}
	}
	return spec
}

// forgetAffiliate takes the machine's entry back, as a reset does.
func (m *Machine) forgetAffiliate() {
	if p := m.conf.current(); p != nil && p.Cluster() != nil {
		m.cfg.World.Discovery.Delete(clusterID(p), m.nodeID())
	}
}

func (m *Machine) showAffiliates(specs []cluster.AffiliateSpec) {
	own := m.nodeID()
	affiliates, members := map[string]bool{}, map[string]bool{}
	var controlPlanes []netip.Addr
	for _, spec := range specs {
		affiliates[spec.NodeID] = true
		a := cluster.NewAffiliate(cluster.NamespaceName, spec.NodeID)
		*a.TypedSpec() = spec
		m.put(a)
		if spec.NodeID != own {
			raw := cluster.NewAffiliate(cluster.RawNamespaceName, "service/"+spec.NodeID)
			*raw.TypedSpec() = spec
			m.put(raw)
			affiliates["service/"+spec.NodeID] = true
		}
		members[spec.Nodename] = true
		r := cluster.NewMember(cluster.NamespaceName, spec.Nodename)
		*r.TypedSpec() = cluster.MemberSpec{
			NodeID: spec.NodeID, Addresses: spec.Addresses, Hostname: spec.Hostname, MachineType: spec.MachineType,
			OperatingSystem: spec.OperatingSystem, ControlPlane: spec.ControlPlane,
		}
		m.put(r)
		if spec.MachineType.IsControlPlane() {
			controlPlanes = append(controlPlanes, spec.Addresses...)
		}
	}
	prune(m, cluster.NewAffiliate(cluster.NamespaceName, ""), affiliates)
	prune(m, cluster.NewAffiliate(cluster.RawNamespaceName, ""), affiliates)
	prune(m, cluster.NewMember(cluster.NamespaceName, ""), members)
	m.putEndpoint(k8s.ControlPlaneDiscoveredEndpointsID, controlPlanes)
}

// prune removes the resources of a kind that aren't to be kept.
func prune[T resource.Resource](m *Machine, kind T, keep map[string]bool) {
	list, err := safe.StateList[T](m.ctx, m.st, kind.Metadata())
	if err != nil {
		return
	}
	for r := range list.All() {
		if !keep[r.Metadata().ID()] {
			m.drop(r)
		}
	}
}

func (m *Machine) putEndpoint(id string, addrs []netip.Addr) {
	r := k8s.NewEndpoint(k8s.ControlPlaneNamespaceName, id)
	if len(addrs) == 0 {
		m.drop(r)
		return
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	r.TypedSpec().Addresses = slices.Compact(addrs)
	m.put(r)
}

// controlPlaneEndpoints are the addresses that all Endpoint resources name.
func (m *Machine) controlPlaneEndpoints() []netip.Addr {
	list, err := safe.StateListAll[*k8s.Endpoint](m.ctx, m.st)
	if err != nil {
		return nil
	}
	var addrs []netip.Addr
	for r := range list.All() {
		addrs = append(addrs, r.TypedSpec().Addresses...)
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}
