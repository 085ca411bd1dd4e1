package soak

import (
	"strings"

	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

// privateNetwork has the second addresses of machines on two networks. Their endpoints stay in machineNetwork.
const privateNetwork = "192.168.50.0/24"

// secondAddress ends like the machine's first one.
func secondAddress(m *model.Machine) string {
	return strings.TrimSuffix(privateNetwork, "0/24") + m.IP[strings.LastIndex(m.IP, ".")+1:]
}

// addPrivateNetwork moves etcd and the kubelets to the second link, and adds a firewall for that. Flannel
// stays on the first link, which has the default route.
func (c *wantedCluster) addPrivateNetwork(files map[string]string, folder string) {
	if !c.c.twoNetworks {
		return
	}
	files[folder+"private.yaml"] = c.nodeIPPatch(privateNetwork)
	files[folder+"etcd.yaml"] = "cluster: {etcd: {advertisedSubnets: [" + privateNetwork + "]}}\n"
	if c.hasEtcdDocuments() {
		files[folder+"etcd.yaml"] = "apiVersion: v1alpha1\nkind: EtcdMemberConfig\nadvertisedSubnets: [" + privateNetwork + "]\n"
	}
	files[folder+"firewall.yaml"] = privateFirewall()
	files[folder+"cluster.yaml"] = strings.NewReplacer(
		"{file: all.yaml}", "{file: all.yaml}, {file: private.yaml}, {file: firewall.yaml}",
		"{file: controlplane.yaml}", "{file: controlplane.yaml}, {file: etcd.yaml}",
	).Replace(files[folder+"cluster.yaml"])
}

// privateFirewall opens each port on the network that its service uses, and the two APIs to everyone.
func privateFirewall() string {
	return fleettest.FirewallPatch("0.0.0.0/0") + fleettest.PortRule("0.0.0.0/0", fleettest.APIServerPort) +
		fleettest.PortRule(machineNetwork, fleettest.FlannelPort) +
		fleettest.ClusterRules(privateNetwork, fleettest.APIServerPort, fleettest.FlannelPort)
}
