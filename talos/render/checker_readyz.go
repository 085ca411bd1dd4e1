package render

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// refusesReadyz reports whether a control plane's API server answers an anonymous request for /readyz with an error.
func refusesReadyz(provider config.Provider) bool {
	server := provider.K8sAPIServerConfig()
	if !server.UseAuthenticationConfig() {
		return !slices.Contains(server.ExtraArgs()["anonymous-auth"], "true")
	}
	authentication := provider.K8sAuthenticationConfig()
	if authentication == nil {
		return false
	}
	anonymous, isSet := authentication.Configuration()["anonymous"].(map[string]any)
	if !isSet {
		return false
	}
	conditions, _ := anonymous["conditions"].([]any)
	listed := len(conditions) == 0 || slices.ContainsFunc(conditions, func(condition any) bool {
		fields, _ := condition.(map[string]any)
		return fields["path"] == "/readyz"
	})
	return anonymous["enabled"] != true || !listed
}
