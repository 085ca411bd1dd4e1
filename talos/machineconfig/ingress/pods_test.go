package ingress_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/ingress"
)

func TestCloses_ToThePodsOfASingleMachine(t *testing.T) {
	const (
		talosAccess = "---\n{apiVersion: v1alpha1, kind: KubeTalosAPIAccessConfig, allowedRoles: ['os:reader'], allowedKubernetesNamespaces: [a]}\n"
		hostDNS     = "---\n{apiVersion: v1alpha1, kind: ResolverConfig, hostDNS: {enabled: true, forwardKubeDNSToHost: true}}\n"
	)
	correct := block + open("tcp 6443", pods)
	for name, test := range map[string]struct{ before, after, want string }{
		"no rule": {"", block, "closes TCP port 6443 (the API server) to its own pods; keep a rule that admits Ichor's address, yours and any load balancer's, " +
			`and add the patch {apiVersion: v1alpha1, kind: NetworkRuleConfig, name: cluster-api-server, portSelector: {ports: [6443], protocol: tcp}, ingress: [{subnet: "10.244.0.0/16"}]}`},
		"only the machines": {"", open("tcp 6443", subnet), `closes TCP port 6443 (the API server) to its own pods; add {subnet: "10.244.0.0/16"} to the ingress`},
		"a part":            {"", block + open("tcp 6443", "10.244.0.0/24"), "may close TCP port 6443 (the API server) to its own pods"},
		"the pods":          {after: correct},
		"closed already":    {before: block, after: block + open("tcp 6443", subnet)},
		"the Talos API":     {correct, correct + talosAccess, "closes TCP port 50000 (the Talos API) to its own pods"},
		"DNS, blocking":     {after: correct + hostDNS},
		"DNS, accepting":    {hostDNS, hostDNS + open("udp 53", subnet), "closes UDP port 53 (host DNS) to its own pods"},
	} {
		t.Run(name, func(t *testing.T) {
			before, after := host(t, "controlplane", test.before), host(t, "controlplane", test.after)
			c := ingress.NewCluster([]ingress.Machine{{Name: "cp-1", ControlPlane: true, Host: &before}})
			got := ingress.Describe(ingress.Needed(c.Closes("cp-1", before, after)))
			require.True(t, strings.HasPrefix(got, test.want), got)
			require.Equal(t, test.want == "", got == "", got)
			require.Empty(t, c.ShutOut())
		})
	}
}
