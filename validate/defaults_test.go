package validate_test

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// Each input renders, so it gets at most a warning.
func TestRenderConfigs_WarnsOfClustersThatMayNotWork(t *testing.T) {
	const (
		ipv6      = "  network: {podSubnets: ['fd00:1::/56'], serviceSubnets: ['fd00:2::/112']}\n"
		schematic = "  install: {disk: /dev/sda, schematic: {file: schematic.yaml}}\n"
		plain     = "  install: {disk: /dev/sda}\n"
	)
	patch := func(text string) string { return "  patches: [{inline: " + text + "}]\n" }
	pods := func(network string) string {
		return plain + "  network: {cni: none, podSubnets: [10.244.0.0/16, '" + network + "']}\n"
	}
	flags := func(args string) string { return patch("{cluster: {controllerManager: {extraArgs: {" + args + "}}}}") }
	for name, c := range map[string]struct {
		count                     int
		address, cluster, machine string
		want                      string
	}{
		"sole control plane":   {1, "10.0.0.10", plain, "", ""},
		"grown to three":       {3, "10.0.0.10", plain, "", `^c.yaml:6:13: warning: single-endpoint: cp-1: .*#change-the-clusters-endpoint`},
		"shared endpoint":      {3, "10.0.0.11", plain, "", ""},
		"IPv6 machine":         {1, "fd00:10::11", plain, "", `warning: address-family: cp-1: .*set IPv6 networks.*\["0.0.0.0/0"\]`},
		"IPv6 networks":        {1, "fd00:10::11", plain + ipv6, "", ""},
		"IPv4 machine":         {1, "10.0.0.11", plain + ipv6, "", `warning: address-family: cp-1: .*set IPv4 networks`},
		"machine with both":    {1, "fd00:10::11", plain, patch("{machine: {kubelet: {nodeIP: {validSubnets: [0.0.0.0/0]}}}}"), ""},
		"small pod network":    {1, "10.0.0.11", pods("fd00:1::/108"), "", `warning: network-size: cp-1: the pod network fd00:1::/108 is smaller .*/64`},
		"large pod network":    {1, "10.0.0.11", pods("fd00:1::/40"), "", `warning: network-size: .*fd00:1::/40 is too large`},
		"smaller node ranges":  {1, "10.0.0.11", pods("fd00:1::/108"), flags("node-cidr-mask-size-ipv6: '120'"), ""},
		"no node ranges":       {1, "10.0.0.11", pods("fd00:1::/108"), flags("allocate-node-cidrs: 'false'"), ""},
		"large services":       {1, "10.0.0.11", plain + "  network: {serviceSubnets: [11.0.0.0/8]}\n", "", `warning: network-size: .*service network 11.0.0.0/8 is too large`},
		"self-built installer": {1, "10.0.0.11", schematic, "  install: {image: registry.example.org/pi5/installer}\n", `^m.yaml:.*warning: installer: cp-1: .*appended to registry.example.org/pi5/installer`},
		"without a schematic":  {1, "10.0.0.11", plain, "  install: {image: registry.example.org/pi5/installer}\n", ""},
		"Secure Boot":          {1, "10.0.0.11", schematic, "  install: {image: factory.talos.dev/metal-installer-secureboot}\n", ""},
		"another factory":      {1, "10.0.0.11", schematic, "  install: {image: factory.example.org/installer, schematic: {file: schematic.yaml}}\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", c.count)
			fleet, problems := schema.Load(fstest.MapFS{
				"c.yaml":         {Data: []byte(cluster[:len(cluster)-len(plain)] + c.cluster)},
				"m.yaml":         {Data: []byte(fleettest.Machine("prod", "cp-1", c.address, "4c4c4544-0039-3510-8052-b4c04f4e3732", fleettest.Approved(0)) + c.machine)},
				"schematic.yaml": {Data: []byte("customization: {systemExtensions: {officialExtensions: [siderolabs/intel-ucode]}}")},
			}, []string{"c.yaml", "m.yaml"})
			require.Empty(t, problems)
			got, err := validate.RenderConfigs(fleet, nil)
			require.NoError(t, err)
			require.Equal(t, 1, got.Rendered)
			if c.want == "" {
				require.Empty(t, got.Findings)
				return
			}
			require.Len(t, got.Findings, 1)
			require.Regexp(t, c.want, got.Findings[0].String())
		})
	}
}
