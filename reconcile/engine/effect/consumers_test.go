package effect

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/addressing"
)

func certificates(bodies ...string) string {
	var text strings.Builder
	for _, body := range bodies {
		fmt.Fprintf(&text, "-----BEGIN CERTIFICATE-----\n%s\n-----END CERTIFICATE-----\n", body)
	}
	return fmt.Sprintf("certificates: %q", text.String())
}

func document(kind, fields string) string {
	return fmt.Sprintf("---\n{apiVersion: v1alpha1, kind: %s, %s}\n", kind, fields)
}

func TestClassify_FollowsTheConsumer(t *testing.T) {
	roots := func(name string, bodies ...string) string {
		return document("TrustedRootsConfig", "name: "+name+", "+certificates(bodies...))
	}
	ethernet := func(fields string) string { return document("EthernetConfig", "name: eth0, "+fields) }
	volume := func(size string) string {
		return document("LVMLogicalVolumeConfig", "name: a, provisioning: {maxSize: "+size+"}")
	}
	service := func(fields string) string { return document("ExtensionServiceConfig", fields) }
	jumbo := document("LinkConfig", "name: eth0, mtu: 9000")
	const oldJumbo = "machine: {network: {interfaces: [{interface: eth0, mtu: 9000}]}}"
	share := document("ExternalVolumeConfig", "name: a, mount: {virtiofs: {tag: a}}")

	for name, c := range map[string]struct{ from, to, field string }{
		"a new root":              {"", roots("a", "AAAA"), "TrustedRootsConfig"},
		"a removed root":          {roots("a", "AAAA", "BBBB"), roots("a", "AAAA"), "TrustedRootsConfig"},
		"regrouped roots":         {roots("a", "AAAA", "BBBB"), roots("b", "BBBB") + roots("c", "AAAA"), ""},
		"a change beside a root":  {roots("a", "AAAA"), roots("a", "AAAA") + jumbo, ""},
		"a new NIC setting":       {"", ethernet("features: {a: false}"), ""},
		"a changed NIC setting":   {ethernet("channels: {rx: 1}"), ethernet("channels: {rx: 2}"), ""},
		"a removed NIC setting":   {ethernet("features: {a: false}"), "", "EthernetConfig"},
		"changed udev rules":      {document("UdevRulesConfig", "rules: [a, b]"), document("UdevRulesConfig", "rules: [c]"), ""},
		"removed udev rules":      {document("UdevRulesConfig", "rules: [a]"), "", "UdevRulesConfig"},
		"a waiting service":       {"", service("name: tailscale"), ""},
		"a running service":       {"", service("name: other"), "ExtensionServiceConfig"},
		"a changed service":       {service("name: other"), service("name: other, environment: [A=b]"), ""},
		"a removed service":       {service("name: other"), "", ""},
		"a changed MTU":           {jumbo, document("LinkConfig", "name: eth0, mtu: 1500"), ""},
		"a removed default MTU":   {document("LinkConfig", "name: eth0, mtu: 1500"), "", ""},
		"a removed MTU":           {oldJumbo, "", "links.mtu"},
		"an MTU in the new form":  {oldJumbo, jumbo, ""},
		"an MTU moved to a bond":  {jumbo, document("BondConfig", "name: bond0, links: [eth0], mtu: 9000"), ""},
		"a deleted link":          {document("DummyLinkConfig", "name: a, mtu: 9000"), "", ""},
		"a new share":             {"", share, ""},
		"a removed share":         {share, "", ""},
		"a share's mount options": {share, strings.Replace(share, "mount: {", "mount: {readOnly: true, ", 1), ""},
		"a grown logical volume":  {volume("1GiB"), volume("2GiB"), ""},
		"a smaller share of LVM":  {volume("50%"), volume("40%"), "LVMLogicalVolumeConfig.maxSize"},
	} {
		for _, version := range []string{"v1.13.6", "v1.14.1"} {
			change, err := Classify(patched(t, c.from), patched(t, c.to), version)
			require.NoError(t, err)
			require.Equal(t, c.field, strings.Join(slices.Concat(change.Reboot, change.Deferred), " "), name)
		}
	}
}

func TestMovesNode(t *testing.T) {
	addresses := []addressing.Address{addressing.At(netip.MustParseAddr("10.0.1.11")), addressing.At(netip.MustParseAddr("10.0.2.11"))}
	moves := func(role, to string) bool {
		const patch = "machine: {type: %s, kubelet: {nodeIP: {validSubnets: [%s]}}}"
		return MovesNode(patched(t, fmt.Sprintf(patch, role, "10.0.0.0/16")), patched(t, fmt.Sprintf(patch, role, to)), addresses)
	}
	require.True(t, moves("controlplane", "10.0.2.0/24"))
	require.False(t, moves("controlplane", "10.0.1.0/24"))
	require.False(t, moves("controlplane", "10.0.3.0/24"), "no address matches, which is refused")
	require.True(t, moves("worker", "10.0.2.0/24"))
}
