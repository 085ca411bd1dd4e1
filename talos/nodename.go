package talos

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
	name := strings.ToLower(hostnameOf(provider))
	if node := provider.K8sNodeConfig(); node == nil || !node.RegisterWithFQDN() {
		name, _, _ = strings.Cut(name, ".")
	}
	return name
}

// RenamesNode reports whether a config can give a configured machine another Kubernetes Node.
func (o Observation) RenamesNode(desired config.Provider) bool {
	from, to := NodeName(o.Active), NodeName(desired)
	if from == "" { // The hostname is automatic, and the config may only make it static.
		label, _, _ := strings.Cut(to, ".")
		return to != "" && !strings.EqualFold(label, o.Hostname)
	}
	return from != to
}
