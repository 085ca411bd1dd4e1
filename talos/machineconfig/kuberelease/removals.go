// Package kuberelease finds the flags, feature gates and admission plugins in a machine config with
// which a Kubernetes version does not start.
package kuberelease

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"
)

// The components, named like the values of render.Component.
const (
	apiServer         = "kube-apiserver"
	controllerManager = "kube-controller-manager"
	scheduler         = "kube-scheduler"
	proxy             = "kube-proxy"
	kubelet           = "kubelet"
)

// Known reports whether the table covers a Kubernetes version.
func Known(version string) bool {
	return slices.ContainsFunc(releases, func(r release) bool { return r.name == semver.MajorMinor(version) })
}

// Component holds what a config passes to one Kubernetes component.
type Component struct {
	Name  string
	args  map[string][]string
	gates map[string]any // from its configuration file
}

// Components returns the enabled components for which a config sets flags or feature gates.
func Components(provider config.Provider) (found []Component) {
	add := func(name string, args map[string][]string, file map[string]any) {
		if gates, _ := file["featureGates"].(map[string]any); len(args)+len(gates) > 0 {
			found = append(found, Component{name, args, gates})
		}
	}
	if provider == nil || provider.Machine() == nil {
		return nil
	}
	if c := provider.K8sKubeletConfig(); c != nil {
		add(kubelet, c.ExtraArgs(), c.ExtraConfig())
	}
	if !provider.Machine().Type().IsControlPlane() {
		return found
	}
	if c := provider.K8sAPIServerConfig(); c != nil {
		add(apiServer, c.ExtraArgs(), nil)
	}
	if c := provider.K8sControllerManagerConfig(); c != nil && c.Enabled() {
		add(controllerManager, c.ExtraArgs(), nil)
	}
	if c := provider.K8sSchedulerConfig(); c != nil && c.Enabled() {
		add(scheduler, c.ExtraArgs(), nil)
	}
	if c := provider.K8sProxyConfig(); c != nil && c.Enabled() {
		add(proxy, c.ExtraArgs(), c.Config())
	}
	return found
}

// Removal is a setting that a Kubernetes release no longer accepts. Its fields come from the table,
// so they quote no value of an encrypted patch.
type Removal struct {
	// Name is the bare name, and Setting describes it, as in "flag --cloud-config".
	Name, Setting string
	// Since is the release, such as v1.35.
	Since string
}

// Removals returns the settings with which the component does not start at a version, ordered by name.
func (c Component) Removals(version string) []Removal {
	flags, gates, plugins := map[string]bool{}, map[string]string{}, map[string]bool{}
	for name, value := range c.gates {
		gates[name] = fmt.Sprint(value)
	}
	for flag, values := range c.args {
		flag = strings.ReplaceAll(flag, "_", "-") // Kubernetes accepts both spellings.
		flags[flag] = true
		for item := range strings.SplitSeq(strings.Join(values, ","), ",") {
			switch name, value, _ := strings.Cut(item, "="); flag {
			case "feature-gates":
				gates[strings.TrimPrefix(strings.TrimSpace(name), "kube:")] = strings.TrimSpace(value)
			case "enable-admission-plugins", "disable-admission-plugins":
				plugins[strings.TrimSpace(name)] = true
			}
		}
	}
	// A component that emulates an older version has that version's locks.
	sets := func(want bool) func(string) bool {
		return func(name string) bool {
			value, err := strconv.ParseBool(cmp.Or(gates[name], strconv.FormatBool(!want)))
			return err == nil && value == want && !flags["emulated-version"]
		}
	}
	found := map[string]Removal{} // The removal of a gate replaces its earlier lock.
	for _, r := range releases {
		if semver.Compare(r.name, semver.MajorMinor(version)) > 0 {
			break
		}
		check := func(format, names string, used func(string) bool) {
			for name := range strings.FieldsSeq(names) {
				if used(name) {
					found[name] = Removal{name, fmt.Sprintf(format, name), r.name}
				}
			}
		}
		check("flag --%s", r.flags[c.Name], func(name string) bool { return flags[name] })
		check("admission plugin %s", r.plugins, func(name string) bool { return plugins[name] })
		check("feature gate %s", r.gates, func(name string) bool { return gates[name] != "" })
		check("feature gate value %s=false", r.lockedOn, sets(false))
		check("feature gate value %s=true", r.lockedOff, sets(true))
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Removal) int { return strings.Compare(a.Name, b.Name) })
}
