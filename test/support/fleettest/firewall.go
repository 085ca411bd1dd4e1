package fleettest

import (
	"fmt"
	"slices"
	"strings"
)

// The ports that a cluster's machines connect to, apart from the Talos API.
const (
	EtcdClientPort = 2379
	EtcdPeerPort   = 2380
	FlannelPort    = 4789
	APIServerPort  = 6443
	KubeletPort    = 10250
	TrustdPort     = 50001
)

// PodNetwork is the default of Talos.
const PodNetwork = "10.244.0.0/16"

// FirewallPatch blocks all ingress except to the Talos API from a network.
func FirewallPatch(network string) string {
	return fmt.Sprintf(`apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: talos-api
portSelector: {ports: [50000], protocol: tcp}
ingress: [{subnet: %s}]
`, network)
}

// ClusterRules are further documents for FirewallPatch that open the cluster's ports to a network, except for some.
// They also admit pods to the API server.
func ClusterRules(network string, closed ...int) string {
	var rules strings.Builder
	for _, port := range []int{EtcdClientPort, EtcdPeerPort, FlannelPort, APIServerPort, KubeletPort, TrustdPort} {
		switch {
		case slices.Contains(closed, port):
		case port == APIServerPort:
			rules.WriteString(PortRule(network+"}, {subnet: "+PodNetwork, port))
		default:
			rules.WriteString(PortRule(network, port))
		}
	}
	return rules.String()
}

// PortRule is a further document for FirewallPatch that opens one of those ports to a network.
func PortRule(network string, port int) string {
	protocol := "tcp"
	if port == FlannelPort {
		protocol = "udp"
	}
	return fmt.Sprintf("---\napiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: port-%d\nportSelector: {ports: [%[1]d], protocol: %s}\ningress: [{subnet: %s}]\n",
		port, protocol, network)
}
