// Package machinefiles relates the entries of machine.files to the documents that replace them from Talos 1.14 on.
package machinefiles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cri"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Containerd is the path of the entry that customizes containerd.
const Containerd = "/etc/" + constants.CRICustomizationConfigPart

// Replacement returns the kind and name of the document that does what an entry does, or "".
func Replacement(path, op string) (kind, name string) {
	if path == Containerd {
		return cri.CRICustomizationConfigKind, "custom" // The name that Talos gives the entry is reserved.
	}
	name, inEtc := strings.CutPrefix(path, "/etc/")
	if _, err := runtime.NewEtcFileConfigV1Alpha1(name).Validate(nil); !inEtc || op != "overwrite" || err != nil {
		return "", ""
	}
	return runtime.EtcFileConfigKind, name
}

// MergeAdvice is the remedy for a path that [Repeated] returns.
const MergeAdvice = "merge their contents into one entry, and remove the others"

// Repeated returns the sorted paths for which an entry has no effect. Talos reads only one entry for
// containerd. For other paths, an entry replaces the earlier ones unless it appends.
func Repeated(c config.Provider) (paths []string) {
	files, _ := c.Machine().Files() // It never fails.
	seen := map[string]bool{}
	for _, file := range files {
		appends := file.Op() == "append" && file.Path() != Containerd
		if seen[file.Path()] && !appends {
			paths = append(paths, file.Path())
		}
		seen[file.Path()] = true
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// WithoutLive removes from the fields that need a reboot those that a Talos version applies live: from
// 1.14 on, udev rules and containerd's entry.
func WithoutLive(fields []string, version string, before, after config.Provider) []string {
	if !talosrelease.AtLeast(version, "v1.14") {
		return fields
	}
	const live = Containerd + " create "
	return slices.DeleteFunc(fields, func(field string) bool {
		return field == "machine.udev" || field == "machine.files" && slices.Equal(entriesExcept(before, live), entriesExcept(after, live))
	})
}

// entriesExcept lists machine.files as "PATH OP MODE CONTENT", without the entries that have a prefix.
func entriesExcept(c config.Provider, prefix string) (entries []string) {
	files, _ := c.Machine().Files() // It never fails.
	for _, file := range files {
		if entry := fmt.Sprintf("%s %s %o %q", file.Path(), file.Op(), file.Permissions(), file.Content()); !strings.HasPrefix(entry, prefix) {
			entries = append(entries, entry)
		}
	}
	return entries
}
