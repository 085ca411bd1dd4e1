package render

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

func TestBatch_RendersWhatRenderDoes(t *testing.T) {
	machines := []struct {
		endpoint, hostname string
		filled             bool
	}{
		{"10.0.0.1", "first", false},
		{"10.0.0.2", "second", true},
		{"node.example.com:50001", "third.example.com", true},
		{"fd00::4", "fourth", true},
		{"10.0.0.5", "1e3", false},    // YAML quotes it.
		{"10.0.0.99", "sixth", false}, // A patch lists it.
		{"10.0.0.7", "skipped", false},
		{"10.0.0.8", "", false},
		{"10.0.0.9", "", true},
	}
	for contract, version := range map[string]string{"v1.11": "v1.13.6", "v1.13": "v1.13.6", "v1.14": "v1.14.1"} {
		for _, role := range []schema.Role{schema.RoleControlPlane, schema.RoleWorker} {
			t.Run(fmt.Sprint(contract, " ", role), func(t *testing.T) {
				cluster := testCluster()
				cluster.Spec.Contract, cluster.Spec.TalosVersion = contract, version
				cluster.Spec.Patches.All = []schema.Patch{
					{Inline: map[string]any{"machine": map[string]any{"certSANs": []any{"10.0.0.99"}}}},
					{Inline: map[string]any{"machine": map[string]any{"sysctls": map[string]any{"vm.swappiness": "1"}}}, When: "machine.name != 'm-skipped'"},
				}
				options := Options{StateAnnotation: "state"}
				batch := NewBatch(cluster, options)
				for _, test := range machines {
					machine := testMachine("m-" + test.hostname)
					machine.Spec.Role, machine.Spec.Endpoint, machine.Spec.Hostname = role, test.endpoint, test.hostname
					want := renderMachine(t, cluster, machine, options)
					got, err := batch.Render(machine, testBundle(), options)
					require.NoError(t, err)
					require.Equal(t, test.filled, got.template != nil, test.endpoint)
					require.Equal(t, string(want.Bytes), string(got.Bytes))
					require.Equal(t, want.Digest, got.Digest)
					require.Equal(t, meaning.Of(want.Config).Digest(), got.SettingsDigest())
					same, err := Equal(want.Config, got.Config)
					require.NoError(t, err)
					require.True(t, same, test.endpoint)
				}
			})
		}
	}
}

func TestBatch_RefusesAnInvalidHostname(t *testing.T) {
	cluster := testCluster()
	batch := NewBatch(cluster, Options{})
	for _, hostname := range []string{"first", "second", fmt.Sprintf("h%070d", 3)} {
		machine := testMachine("cp")
		machine.Spec.Hostname = hostname
		_, err := batch.Render(machine, testBundle(), Options{})
		require.Equal(t, len(hostname) > 63, err != nil, hostname)
	}
}
