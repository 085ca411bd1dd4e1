package model

import (
	"context"
	"errors"
	"net/netip"
	"net/url"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/test/support/uplink"
)

// readPaths reads the settings that decide how a machine's services are reached.
func (c *Config) readPaths() {
	p := c.Provider
	if p.Machine() == nil || p.K8sNodeConfig() == nil || p.K8sClusterConfig() == nil {
		return
	}
	c.nodeSubnets = p.K8sNodeConfig().NodeIP().ValidSubnets()
	c.endpointHost = p.K8sClusterConfig().ClusterEndpoint().Hostname()
	if p.Machine().Type().IsControlPlane() {
		c.etcdSubnets = p.EtcdMemberConfig().AdvertisedSubnets()
	}
	c.uplink = uplink.Of(p)
	for _, vip := range p.NetworkVirtualIPConfigs() {
		c.vipLink = vip.Link()
	}
}

// inSubnets reports whether one of the machine's addresses is in one of the subnets. An empty list has all addresses.
func (m *Machine) inSubnets(subnets []string) bool {
	return len(subnets) == 0 || slices.ContainsFunc(subnets, func(subnet string) bool {
		return slices.ContainsFunc(m.links(), netip.MustParsePrefix(subnet).Contains)
	})
}

// servedVIP returns the virtual IP that the machine campaigns for, or "". Talos skips one whose link is missing.
func (m *Machine) servedVIP() string {
	if m.Active == nil || m.Links != nil && m.Active.vipLink != "" && !slices.Contains(m.Links, m.Active.vipLink) {
		return ""
	}
	return m.Active.vip
}

// KubeletWorks reports whether the kubelet runs, and every API server can connect to it.
func (m *Machine) KubeletWorks() bool {
	cutOff := func(server *Machine) bool { return server.Serves() && m.kubeletProblem(server) != "" }
	return m.Stage == StageRunning && !m.kubeletBroken() && m.Cluster.find(cutOff) == nil
}

const timedOut = "the connection timed out"

// kubeletProblem returns what an API server meets when it connects to the machine's kubelet, or "".
func (m *Machine) kubeletProblem(server *Machine) string {
	switch {
	case !m.Up() || m.Hung == "kubelet" || m.KubeletFiltered:
		return timedOut
	case m != server && (m.cutOff() || !m.admits(server, constants.KubeletPort)):
		return timedOut
	case m != server && m.Active.Has(SettingHidesKubelet):
		return timedOut
	case m != server && server.Active.Has(FlagDialsHostnames):
		return "error dialing backend: lookup " + m.Hostname + ": no such host"
	case m.KubeletStarted.IsZero():
		return "error dialing backend: connection refused"
	case m.LacksServingCertificate():
		return "error dialing backend: remote error: tls: internal error"
	}
	return ""
}

// ReachKubelet uses the API server at the client's first address, or any that serves.
func (k Kubernetes) ReachKubelet(ctx context.Context, node string) (problem string, err error) {
	err = k.call(ctx, "ReachKubelet", func() error {
		m := k.Cluster.find(func(m *Machine) bool { return m.Node != nil && m.Node.Name == node })
		server := k.server()
		if m == nil || server == nil || k.Cluster.scripted {
			return errors.New("the API server did not try the kubelet")
		}
		k.Cluster.KubeletChecks++
		problem = m.kubeletProblem(server)
		return nil
	})
	if problem == timedOut {
		<-ctx.Done()
	}
	return problem, err
}

func (k Kubernetes) server() *Machine {
	if len(k.Servers) == 1 {
		address, _ := url.Parse(k.Servers[0])
		if m := k.Cluster.find(func(m *Machine) bool { return address != nil && m.IP == address.Hostname() }); m != nil {
			return m
		}
	}
	return k.Cluster.find((*Machine).Serves)
}

// namesEndpoint reports whether the certificate of the machine's API server is valid for a host.
func (m *Machine) namesEndpoint(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || m.Active.endpointHost == host
}
