package nodeaddress_test

import (
	"slices"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/nodeaddress"
	"ichor.maesh.dev/talos"
)

func TestMismatches(t *testing.T) {
	const vip = "network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.10}}]}"
	subnets := func(list string) string { return "kubelet: {nodeIP: {validSubnets: [" + list + "]}}" }
	for name, test := range map[string]struct {
		machine, cluster string
		addresses        []string
		external         []string
		want             []string
	}{
		"defaults":          {addresses: []string{"10.0.0.11"}},
		"unknown addresses": {machine: subnets("10.5.0.0/24")},
		"second address":    {machine: subnets("10.5.0.0/24"), addresses: []string{"10.0.0.11", "10.5.0.11"}},
		"another subnet": {machine: subnets("10.5.0.0/24"), addresses: []string{"10.0.0.11"},
			want: []string{"kubelet cannot start after a boot, because nodeIP.validSubnets matches none of the machine's addresses (10.0.0.11)"}},
		"excluded":            {machine: subnets("10.0.0.0/8, '!10.0.0.11'"), addresses: []string{"10.0.0.11"}, want: []string{"validSubnets"}},
		"only an exclusion":   {machine: subnets("'!10.9.0.0/24'"), addresses: []string{"10.0.0.11"}, want: []string{"validSubnets"}},
		"only the virtual IP": {machine: subnets("10.5.0.0/24") + ", " + vip, addresses: []string{"10.0.0.11", "10.5.0.10"}, want: []string{"validSubnets"}},
		"node-ip overrides":   {machine: "kubelet: {extraArgs: {node-ip: 10.0.0.11}, nodeIP: {validSubnets: [10.5.0.0/24]}}", addresses: []string{"10.0.0.11"}},
		"another family":      {addresses: []string{"2001:db8::1"}, want: []string{"the address family of the service network"}},
		"service network":     {addresses: []string{"10.99.1.11"}, want: []string{"ignores addresses inside the pod and service networks"}},
		"etcd advertises":     {cluster: "etcd: {advertisedSubnets: [10.5.0.0/24]}", addresses: []string{"10.0.0.11"}, want: []string{"etcd.advertisedSubnets"}},
		"kubelet behind NAT":  {machine: subnets("203.0.113.0/24"), addresses: []string{"10.0.0.11"}, external: []string{"203.0.113.5"}, want: []string{"validSubnets"}},
		"etcd behind NAT": {cluster: "etcd: {advertisedSubnets: [203.0.113.0/24]}", addresses: []string{"10.0.0.11"}, external: []string{"203.0.113.5"},
			want: []string{"etcd.listenSubnets"}},
		"etcd listens behind NAT": {cluster: "etcd: {advertisedSubnets: [203.0.113.0/24], listenSubnets: [10.0.0.0/24]}",
			addresses: []string{"10.0.0.11"}, external: []string{"203.0.113.5"}},
		"etcd listens": {cluster: "etcd: {advertisedSubnets: [10.0.0.0/24], listenSubnets: [10.5.0.0/24]}", addresses: []string{"10.0.0.11"},
			want: []string{"etcd.listenSubnets"}},
	} {
		t.Run(name, func(t *testing.T) {
			config, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {type: controlplane, " + test.machine +
				"}, cluster: {network: {podSubnets: [10.244.0.0/16], serviceSubnets: [10.96.0.0/12]}, " + test.cluster + "}}"))
			require.NoError(t, err)
			found := nodeaddress.Mismatches(config, talos.Observation{Addresses: slices.Concat(test.addresses, test.external), External: test.external})
			require.Len(t, found, len(test.want))
			for n, want := range test.want {
				require.Contains(t, found[n].Message, want)
			}
		})
	}
}
