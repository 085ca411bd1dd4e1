package talos

import (
	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// WouldLogChange reports whether a machine may write a config to its log if it gets it in try mode,
// also as a dry run. Before v1.14, Talos refuses a change that needs a reboot with an error that has
// the unredacted diff, and it logs every error.
func (o Observation) WouldLogChange(desired config.Provider) bool {
	if o.TalosVersion != "" && talosrelease.AtLeast(o.TalosVersion, "v1.14") {
		return false
	}
	if o.Active == nil {
		return true
	}
	needsReboot, _, err := meaning.NeedsReboot(o.Active, desired)
	return needsReboot || err != nil
}
