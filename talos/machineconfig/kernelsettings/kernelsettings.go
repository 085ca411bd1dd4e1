// Package kernelsettings names the sysctls, sysfs values and modules that a config declares. Talos only
// logs an error if one of them fails, and stays ready.
package kernelsettings

import (
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
)

const modulePrefix = "module "

// perLink matches the sysctls of one link, which a CNI may create much later.
var perLink = regexp.MustCompile(`^net[./]ipv[46][./](conf|neigh)[./]([^./]+)`)

// Of returns the value of each setting, by a name such as "sysctl vm.swappiness". A module has none.
func Of(c config.Config) map[string]string {
	settings := map[string]string{}
	if c == nil {
		return settings
	}
	for key, value := range c.SysctlConfig() {
		if link := perLink.FindStringSubmatch(key); link == nil || link[2] == "all" || link[2] == "default" {
			settings["sysctl "+key] = value
		}
	}
	for key, value := range c.SysfsConfig() {
		settings["sysfs "+key] = value
	}
	for _, module := range c.KernelModuleConfigs() {
		settings[OfModule(module.Name())] = ""
	}
	return settings
}

// OfParam returns the name for the ID of a KernelParamStatus.
func OfParam(id string) string {
	if key, is := strings.CutPrefix(id, "proc.sys."); is {
		return "sysctl " + key
	}
	return "sysfs " + strings.TrimPrefix(id, "sys.")
}

// OfModule returns the name for a module. The kernel treats - and _ alike.
func OfModule(name string) string { return modulePrefix + strings.ReplaceAll(name, "-", "_") }

// IsModule reports whether a name is that of a module.
func IsModule(name string) bool { return strings.HasPrefix(name, modulePrefix) }
