package talos

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

func TestKubeletOutdated(t *testing.T) {
	spec := &k8s.KubeletSpecSpec{Args: []string{"--cert-dir=/pki", "--v=2"}, Config: map[string]any{"shutdownGracePeriod": "1m0s"}}
	for text, want := range map[string]bool{
		"extraArgs: {v: '2'}":                         false,
		"extraArgs: {cert-dir: /other}":               true,
		"extraConfig: {shutdownGracePeriod: 60s}":     false,
		"extraConfig: {maxPods: 0, featureGates: {}}": false,
		"extraConfig: {maxPod: 250}":                  true,
	} {
		var settings v1alpha1.KubeletConfig
		require.NoError(t, yaml.Unmarshal([]byte(text), &settings))
		require.Equal(t, want, kubeletOutdated(&settings, spec), text)
	}
}
