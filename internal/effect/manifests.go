package effect

import (
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/schema"
)

// IsManifest reports whether a field defines bootstrap manifests.
func IsManifest(name string) bool { return fieldNamed(name).remedy == bySync }

// Synced reports whether a manifest sync with the given rollout.manifests policy brings a field of c
// into effect. It is false for a disabled or empty field, because a sync deletes nothing.
func Synced(policy string, c config.Provider, name string) bool {
	if c == nil || policy == schema.ManifestsNone || !IsManifest(name) || len(fieldNamed(name).items(c)) == 0 {
		return false
	}
	switch name {
	case "cluster.inlineManifests", "cluster.extraManifests":
		return policy == schema.ManifestsAll
	case "cluster.network.cni":
		return policy == schema.ManifestsAll || legacyCNI(c).CNIName != constants.CustomCNI
	}
	return true
}
