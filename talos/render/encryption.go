package render

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
)

// encryptionRule returns the first entry of a KubeEtcdEncryptionConfig's resources, and its providers.
func encryptionRule(encryption map[string]any) (rule map[string]any, providers []any) {
	if resources, _ := encryption["resources"].([]any); len(resources) > 0 {
		rule, _ = resources[0].(map[string]any)
	}
	providers, _ = rule["providers"].([]any)
	return rule, providers
}

// ReadsUnencrypted reports whether a control plane's API server falls back to reading Secrets as plaintext.
func ReadsUnencrypted(provider config.Provider) bool {
	document := provider.K8sEtcdEncryptionConfig()
	if document == nil {
		return true
	}
	_, providers := encryptionRule(document.EtcdEncryptionConfig())
	return slices.ContainsFunc(providers, func(p any) bool { entry, _ := p.(map[string]any); return entry["identity"] != nil })
}

// addIdentityProvider adds that fallback to a generated config. It comes last, so writes stay encrypted.
func addIdentityProvider(d *draft) error {
	if document := documentOf[*k8sconfig.KubeEtcdEncryptionConfigV1Alpha1](d); document != nil {
		rule, providers := encryptionRule(document.Config.Object)
		rule["providers"] = append(providers, map[string]any{"identity": map[string]any{}})
	}
	return nil
}
