package upgrade

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// A revert leaves an API server that serves, so one that only looks ready would stay broken.
func TestAPIServerServes_PrefersTheProbeToThePod(t *testing.T) {
	t.Parallel()
	const image = "registry.k8s.io/kube-apiserver:v1.36.3"
	for name, c := range map[string]struct {
		probe talos.Readyz
		want  bool
	}{
		"answers":           {talos.Readyz{Ready: fact.Yes}, true},
		"is about to crash": {talos.Readyz{Ready: fact.No}, false},
		"is firewalled":     {talos.Readyz{Ready: fact.No, Blocked: true}, true},
		"was not asked":     {talos.Readyz{}, true},
	} {
		var seen core.Seen
		seen.Config.Images.APIServer = image
		seen.StaticPods = []talos.StaticPod{{Name: string(render.APIServer), Image: image, Current: true, Ready: true}}
		seen.APIServer = c.probe
		require.Equal(t, c.want, apiServerServes(seen, image), name)
	}
}
