package effect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/canonical"
)

// The state stores these values, so no library update may change them. They were computed with
// machinery v1.13.6.
func TestStoredDigestsAreStable(t *testing.T) {
	c := patched(t, `machine:
  nodeLabels: {a: "yes", "on": "1", c: "*"}
  install: {extraKernelArgs: ["off", "1:30"]}
  kubelet: {extraArgs: {a: "no", b: ["y", "true"]}, extraConfig: {a: "on", b: 1.0, c: [1.5, "", null]}}
cluster:
  controlPlane: {endpoint: "https://example.com:6443"}
  proxy: {image: "proxy:v1.36.2", extraArgs: {a: "yes"}}
  network: {cni: {name: custom, urls: ["https://example.com/cni"]}}
  extraManifests: ["https://example.com/a"]
  inlineManifests: [{name: a, contents: "a: 'yes'\nb: \"no\"\n"}, {name: b, contents: " x\n\ty \n"}]
---
apiVersion: v1alpha1
kind: PCIDriverRebindConfig
name: 0000:04:00.0
targetDriver: vfio-pci
---
`+ephemeral+"provisioning: {maxSize: 10GiB}")
	digest, err := canonical.Digest(c)
	require.NoError(t, err)
	got := map[string]string{"config": digest}
	for _, f := range fields {
		if f.when != AtReboot {
			got[f.name] = Hash(c, f.name)
		}
	}
	// These fields are newer than the recorded values.
	require.Equal(t, "1a3ca2d3bc081c61", got[installExtensions])
	delete(got, installExtensions)
	for _, empty := range []string{"volumes.layout", "LVMLogicalVolumeConfig.maxSize"} {
		require.Equal(t, "1a3ca2d3bc081c61", got[empty])
		delete(got, empty)
	}
	require.Equal(t, map[string]string{
		"cluster.coreDNS":         "0b0b2adeef9f5df2",
		"cluster.extraManifests":  "c99b58bf273c259b",
		"cluster.inlineManifests": "88620143c8f53375",
		"cluster.network.cni":     "781863441b168013",
		"cluster.proxy":           "1de4c00e53b1d873",
		"config":                  "1f585682b143cd628c9215691ba09847f70b4e40211afe4d3dc7f02953edde48",
		"machine.install":         "0a712a7cee193f46",
		"machine.install.disk":    "2ce11d16344e44dd",
		"machine.install.image":   "afa40573ed5f398c",
		"volumes.provisioning":    "053163a09fc81de0",
	}, got)
}
