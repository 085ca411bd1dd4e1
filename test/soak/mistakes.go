package soak

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/uplink"
)

// These ways to spoil a cluster leave each machine healthy from the inside.
const (
	spoilsEndpoint = "a mistyped endpoint"
	spoilsNodeIP   = "a wrong node IP subnet"
	spoilsFirewall = "a firewall without the kubelet's port"
	spoilsTime     = "a time server that does not answer"
	spoilsKubelet  = "a setting that hides the kubelet"
	spoilsPeers    = "a firewall without etcd's peer port"
	spoilsTrustd   = "a firewall without trustd's port"
	spoilsGateway  = "a wrong gateway"
	spoilsNames    = "a name server that does not answer"
)

// addMistake puts one of them into a cluster's files.
func (c *wantedCluster) addMistake(files map[string]string, folder string) {
	cluster := folder + "cluster.yaml"
	patch := ""
	switch c.spoiled {
	case spoilsEndpoint:
		files[cluster] = strings.Replace(files[cluster], "https://"+c.endpoint+":", "https://"+model.MistypedEndpoint+":", 1)
	case spoilsNodeIP:
		patch = c.nodeIPPatch("10.50.0.0/24")
	case spoilsFirewall:
		patch = firewallWithout(fleettest.KubeletPort)
	case spoilsKubelet:
		patch = c.sysctlPatch(model.SettingHidesKubelet)
	case spoilsPeers:
		patch = firewallWithout(fleettest.EtcdPeerPort)
	case spoilsTrustd:
		patch = firewallWithout(fleettest.TrustdPort)
	case spoilsTime:
		patch = fleettest.TimeServerPatch(model.DeadTimeServer)
	case spoilsGateway:
		patch = fleettest.GatewayPatch(uplink.DeadGateway)
	case spoilsNames:
		patch = fleettest.NameServerPatch(uplink.DeadNameServer)
	}
	if patch != "" {
		files[folder+"mistake.yaml"] = patch
		files[cluster] = strings.Replace(files[cluster], "{file: all.yaml}", "{file: all.yaml}, {file: mistake.yaml}", 1)
	}
}

// machineNetwork has the addresses of all machines.
const machineNetwork = "10.0.0.0/8"

// firewallWithout returns a firewall that admits the agents and the machines, except to some ports.
func firewallWithout(closed ...int) string {
	return fleettest.FirewallPatch("0.0.0.0/0") + fleettest.ClusterRules(machineNetwork, closed...)
}

// nodeIPPatch sets the kubelet's valid subnets in the form that the cluster's contract has.
func (c *wantedCluster) nodeIPPatch(subnet string) string {
	if c.hasDocuments() {
		return fmt.Sprintf("apiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP: {validSubnets: [%s]}\n", subnet)
	}
	return fmt.Sprintf("machine: {kubelet: {nodeIP: {validSubnets: [%s]}}}\n", subnet)
}

func (c *wantedCluster) sysctlPatch(name string) string {
	if c.hasDocuments() {
		return fmt.Sprintf("apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {%s: '1'}\n", name)
	}
	return fmt.Sprintf("machine: {sysctls: {%s: '1'}}\n", name)
}
