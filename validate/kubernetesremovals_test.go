package validate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/validate"
)

func TestRenderChange_KubernetesRemovals(t *testing.T) {
	const gate = "machine:\n  kubelet:\n    extraArgs:\n      feature-gates: HonorPVReclaimPolicy=true\n"
	at := func(patch, version string) input { return input{patch: patch, cluster: []string{"v1.36.2", version}} }
	for name, test := range map[string]struct {
		old, proposed input
		want          string
		refused       bool
	}{
		"upgrade": {at(gate, "v1.35.4"), at(gate, "v1.36.2"),
			"^patch.yaml:4:22: error: kubernetes-removal: cp-1 and w-1: kubelet does not start with the feature gate HonorPVReclaimPolicy, which Kubernetes v1.36 removed", true},
		"new patch":           {input{}, at("machine:\n  kubelet:\n    extraConfig:\n      featureGates:\n        NodeSwap: false\n", "v1.36.2"), "^patch.yaml:5:19: error: .*NodeSwap=false", true},
		"upgrade with fix":    {at(gate, "v1.35.4"), input{}, "", false},
		"already in the base": {at(gate, "v1.36.2"), at(gate, "v1.36.3"), "warning: kubernetes-removal", false},
		"pinned kubelet":      {at(gate, "v1.35.4"), at(gate+"    image: example.com/kubelet:v1.35.4\n", "v1.36.2"), "warning: pinned-image", false},
		"unknown version":     {input{}, at(gate, "v1.28.3"), "^cluster.yaml:.*warning: kubernetes-removal: .*no list of removals for kubelet v1.28.3", false},
	} {
		t.Run(name, func(t *testing.T) {
			old, proposed := test.old.load(t), test.proposed.load(t)
			got, err := validate.RenderChange(old, proposed, nil, nil)
			require.NoError(t, err)
			require.Len(t, got.Findings, min(len(test.want), 1))
			for _, f := range got.Findings {
				require.Regexp(t, test.want, f.String())
			}
			refusals, err := validate.NewConfigFindings(old, proposed, "prod", nil)
			require.NoError(t, err)
			require.Equal(t, test.refused, len(refusals) > 0)
		})
	}
}
