package soak

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/model"
)

// These ways to spoil a cluster leave each machine healthy from the inside.
const (
	spoilsEndpoint = "a mistyped endpoint"
	spoilsNodeIP   = "a wrong node IP subnet"
	spoilsFirewall = "a firewall without the kubelet's port"
	spoilsTime     = "a time server that does not answer"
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
		patch = fleettest.FirewallPatch(model.ClientAddress+"/32") + fleettest.TrustdRule("10.0.0.0/8")
	case spoilsTime:
		patch = "apiVersion: v1alpha1\nkind: TimeSyncConfig\nntp: {servers: [" + model.DeadTimeServer + "]}\n"
	}
	if patch != "" {
		files[folder+"mistake.yaml"] = patch
		files[cluster] = strings.Replace(files[cluster], "{file: all.yaml}", "{file: all.yaml}, {file: mistake.yaml}", 1)
	}
}

// nodeIPPatch sets the kubelet's valid subnets in the form that the cluster's contract has.
func (c *wantedCluster) nodeIPPatch(subnet string) string {
	if c.contract == "v1.14" {
		return fmt.Sprintf("apiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP: {validSubnets: [%s]}\n", subnet)
	}
	return fmt.Sprintf("machine: {kubelet: {nodeIP: {validSubnets: [%s]}}}\n", subnet)
}
