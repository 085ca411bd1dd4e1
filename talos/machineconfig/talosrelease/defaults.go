package talosrelease

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/mod/semver"
)

// Default is a behavior that a Talos release changes for configs that do not set it.
type Default struct {
	// Name is what the annotation allow-change lists to accept it.
	Name string
	// Affects reports whether a config relies on the old behavior.
	Affects func(Settings) bool
	// Change continues "Talos VERSION", and Keep says how to keep the old behavior.
	Change, Keep string
}

// Settings are the values of a config, as package meaning names them.
type Settings interface {
	Get(name string) string
	Under(prefix string) map[string]string
}

// ChangedDefaults returns the defaults that an upgrade changes.
func ChangedDefaults(from, to string) (changed []Default) {
	for _, r := range releases {
		if AtLeast(to, r.name) && !AtLeast(from, r.name) {
			changed = append(changed, r.defaults...)
		}
	}
	return changed
}

// WaitsForTPMVolumes reports whether a Talos version starts no pod while a volume with a TPM key is not ready.
func WaitsForTPMVolumes(version string) bool { return semver.Compare(version, tpmLockSince) >= 0 }

func usesDefaultTime(s Settings) bool {
	return !slices.ContainsFunc([]string{"servers", "disabled", "bootTimeout"}, func(field string) bool {
		return s.Get("TimeSyncConfig."+field) != ""
	})
}

func needsBuiltInIPVS(s Settings) bool {
	selected := slices.ContainsFunc([]string{"mode", "config.mode", "extraArgs.proxy-mode"}, func(field string) bool {
		return s.Get("KubeProxyConfig."+field) == "ipvs"
	})
	return selected && s.Get("KernelModuleConfig/ip_vs.name") == ""
}

// containerdServerSection matches the settings that version 4 of containerd's config moved into plugins.
var containerdServerSection = regexp.MustCompile(`(?m)^\s*\[(metrics|grpc|ttrpc)\]|^\s*\[debug\][^\[]*^\s*(address|uid|gid)\s*=`)

func hasContainerdServerSection(s Settings) bool {
	for name, text := range s.Under("CRICustomizationConfig/") {
		if strings.HasSuffix(name, ".content") && containerdServerSection.MatchString(text) {
			return true
		}
	}
	return false
}

func hasOldMultipathConfig(s Settings) bool {
	return len(s.Under("ExtensionServiceConfig/multipathd.")) > 0 && len(s.Under("EtcFileConfig/multipath.conf.")) == 0
}
