// Package meaning compares Talos configs by what they make a machine do.
//
// Talos accepts many settings in two forms: a field of the v1alpha1 document, or a typed document.
// This package reads them as Talos does, through the machinery's accessors, and names each after
// the typed document. cluster.etcd and machine.seccompProfiles keep their old names, because stored
// digests include them.
package meaning

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// Settings are the effective values of a config, by names such as
// KubeAPIServerConfig.extraArgs.event-ttl or UserVolumeConfig/data.filesystem.type. They include secrets.
type Settings map[string]value

type value struct {
	text string
	// zero is set if the value means the same as an unset one.
	zero bool
	// keys are the parts of the name that come from the config.
	keys []string
}

// Get returns a value, or "" if it is unset or zero. A list has the form [a, b].
func (s Settings) Get(name string) string {
	if s[name].zero {
		return ""
	}
	return s[name].text
}

// Replace returns a copy with replacements in the values.
func (s Settings) Replace(replacer *strings.Replacer) Settings {
	replaced := maps.Clone(s)
	for name, v := range s {
		v.text = replacer.Replace(v.text)
		replaced[name] = v
	}
	return replaced
}

// List returns the items of a value.
func (s Settings) List(name string) []string { return Items(s.Get(name)) }

// Under returns the values whose names start with prefix, by the rest of the name.
func (s Settings) Under(prefix string) map[string]string {
	found := map[string]string{}
	for name, v := range s {
		if rest, is := strings.CutPrefix(name, prefix); is && !v.zero {
			found[rest] = v.text
		}
	}
	return found
}

// Items splits a list into its items. Any other value is one item.
func Items(text string) []string {
	if text == "" {
		return nil
	}
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		return strings.Split(text[1:len(text)-1], ", ")
	}
	return []string{text}
}

// Change is a setting that differs between two configs. An empty value is unset.
type Change struct {
	Setting, Before, After string
	// Keys are the parts of Setting that come from the config. Like the values, they can be secrets.
	Keys []string
}

// ConfiguresKubernetes reports whether the change is to flags or files that a Kubernetes component parses.
func (c Change) ConfiguresKubernetes() bool {
	kind, field, _ := strings.Cut(c.Setting, ".")
	kind, _, _ = strings.Cut(kind, "/")
	return field != "image" && slices.Contains([]string{"KubeAPIServerConfig", "KubeAdmissionControlConfig", "KubeAuthenticationConfig",
		"KubeAuthenticationWebhookConfig", "KubeAuthorizerConfig", "KubeControllerManagerConfig", "KubeSchedulerConfig", "KubeProxyConfig", "KubeletConfig"}, kind)
}

// inherentChange is a setting that contract v1.14 changes on a control plane, and that no patch can keep.
type inherentChange struct {
	// prefix starts the setting's name, and after is its new value, or "*" for any.
	prefix, after string
	// effect is empty if the change only spells out a default.
	effect string
}

var inherent = []inherentChange{
	{"KubeAPIServerConfig.useAuthenticationConfig", "true", "the API server gets an authentication config file, which allows nothing new"},
	{"KubeAuthenticationConfig.configuration.anonymous.enabled", "false", ""},
	{"KubeAPIServerConfig.extraVolumes/ca-roots.", "*", "the API server mounts the machine's trusted CA certificates"},
	{"KubeEtcdEncryptionConfig.config.resources[0].providers[1].identity", "", "the API server no longer reads Secrets that etcd holds unencrypted; Talos writes none"},
	{"KubeProxyConfig.useConfigFile", "true", "kube-proxy's manifest has a config file instead of flags"},
}

// Inherent reports whether the change comes with the typed documents themselves, or with their removal.
func (c Change) Inherent() bool {
	return slices.ContainsFunc(inherent, func(row inherentChange) bool {
		return strings.HasPrefix(c.Setting, row.prefix) && (row.effect != "" || c.Before == "" && c.After == row.after)
	})
}

// InherentEffect describes the change if the move to the typed documents brings it, or returns "".
func (c Change) InherentEffect() string {
	for _, row := range inherent {
		if strings.HasPrefix(c.Setting, row.prefix) && (row.after == "*" || row.after == c.After) {
			return row.effect
		}
	}
	return ""
}

// Compare returns the settings that differ between two configs, sorted by name.
func Compare(before, after config.Provider) []Change { return Of(before).Changes(Of(after)) }

// Changes returns the settings that differ in after, sorted by name.
func (s Settings) Changes(after Settings) []Change {
	both := maps.Clone(s)
	if both == nil {
		both = Settings{}
	}
	maps.Copy(both, after)
	var changes []Change
	for name, v := range both {
		_, was := s[name]
		_, is := after[name]
		// An empty value that the config spells out, such as a label's, differs from none.
		if s.Get(name) != after.Get(name) || was != is && !v.zero {
			changes = append(changes, Change{name, s[name].text, after[name].text, v.keys})
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return cmp.Compare(a.Setting, b.Setting) })
	return changes
}
