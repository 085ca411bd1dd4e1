package upgrade

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/talos"
)

// lacksKernelArgs reports whether an install would add arguments to the kernel's command line.
func lacksKernelArgs(seen core.Seen) bool {
	return seen.Installation.SDBoot != talos.Yes && talos.ReliesOnKernelArgs(seen.Active) && seen.HasKernelArgs() == talos.No
}

// KernelArgsConditions returns the message for extraKernelArgs that the running kernel lacks:
// pending if an upgrade applies them, and ignored if nothing does.
func KernelArgsConditions(seen core.Seen) (pending, ignored string) {
	switch {
	case lacksKernelArgs(seen):
		return "the kernel lacks some of machine.install.extraKernelArgs; they take effect at the next upgrade ('ichor node upgrade MACHINE')", ""
	case seen.Installation.SDBoot == talos.Yes && len(seen.ExtraKernelArgs()) > 0 && seen.HasKernelArgs() != talos.Yes:
		return "", "machine.install.extraKernelArgs has no effect with systemd-boot; remove it, and set customization.extraKernelArgs in spec.install.schematic or in your own image"
	}
	return "", ""
}
