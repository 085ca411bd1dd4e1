package render

import (
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// NodeName returns the name of the Kubernetes Node that a config's static hostname gives, or "".
// provider may be nil.
func NodeName(provider config.Provider) string {
	if provider == nil {
		return ""
	}
	name := strings.ToLower(StaticHostname(provider))
	if node := provider.K8sNodeConfig(); node == nil || !node.RegisterWithFQDN() {
		name, _, _ = strings.Cut(name, ".")
	}
	return name
}
