package effect

import (
	"slices"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"
)

func TestEtcdSettings_AreLiveFromTalos115(t *testing.T) {
	load := func(etcd, address string) config.Provider {
		c, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {type: controlplane}\ncluster: {etcd: {ca: {crt: YQ==}, " + etcd + "}}\n" +
			"---\napiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: " + address + "/24}]\n"))
		require.NoError(t, err)
		return c
	}
	const listens, here = "listenSubnets: [10.0.0.0/24]", "10.0.0.1"
	for name, test := range map[string]struct {
		from, to, address, talos string
		reboots, restarts        bool
	}{
		"a flag":                    {"", "extraArgs: {a: b}", here, "v1.15.0", false, true},
		"a flag on 1.14":            {"", "extraArgs: {a: b}", here, "v1.14.9", true, false},
		"a listen subnet":           {"", listens, here, "v1.15.0", false, true},
		"a patch release":           {"image: etcd:v3.7.1", "image: etcd:v3.7.2", here, "v1.15.0", false, true},
		"a minor release":           {"image: etcd:v3.6.12", "", here, "v1.15.0", true, true},
		"an address":                {"", "", "10.0.0.2", "v1.15.0", false, false},
		"the address of a listener": {listens, listens, "10.0.0.2", "v1.15.0", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			active, desired := load(test.from, here), load(test.to, test.address)
			change, err := Classify(active, desired, test.talos)
			require.NoError(t, err)
			require.Equal(t, test.reboots, slices.Contains(change.Reboot, "cluster.etcd"))
			require.Equal(t, test.restarts, RestartsEtcd(active, desired, test.talos))
			require.False(t, MayRestartAPIServer(active, desired))
		})
	}
}
