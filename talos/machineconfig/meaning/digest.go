package meaning

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// Digest returns 12 hex digits that identify the settings apart from what upgrades and CA rotations change.
// It returns "" for nil settings.
func (s Settings) Digest() string {
	if s == nil {
		return ""
	}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if s[name].zero || rotates(name) {
			continue
		}
		value := s[name].text
		switch name {
		case "UnattendedInstallConfig.installer.image", "cluster.etcd.image", "KubeCoreDNSConfig.image":
			// A Talos upgrade can also move these to another repository.
			continue
		case "KubeletConfig.image", "KubeAPIServerConfig.image", "KubeControllerManagerConfig.image",
			"KubeSchedulerConfig.image", "KubeProxyConfig.image":
			value = imagename.Repository(value)
		}
		text = fmt.Appendf(text, "%d:%s%d:%s", len(name), name, len(value), value)
	}
	return fmt.Sprintf("%.6x", sha256.Sum256(text))
}

func rotates(name string) bool {
	prefixes := []string{"KubeAPIServerCAConfig.", "cluster.etcd.acceptedCAs", "machine.security.issuingCA", "machine.security.acceptedCAs"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
