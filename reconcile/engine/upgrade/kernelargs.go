package upgrade

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
)

// lacksKernelArgs reports whether an install would add arguments to the kernel's command line.
func lacksKernelArgs(seen core.Seen) bool {
	return seen.Installation.SDBoot != fact.Yes && talos.ReliesOnKernelArgs(seen.Active) && seen.HasKernelArgs() == fact.No
}

// KernelArgsConditions returns the message for extraKernelArgs that the running kernel lacks:
// pending if an upgrade applies them, and ignored if nothing does.
func KernelArgsConditions(seen core.Seen) (pending, ignored diag.Message) {
	switch {
	case lacksKernelArgs(seen):
		return diag.New("the kernel lacks some of machine.install.extraKernelArgs; they take effect at the next upgrade").
			With(remedy.Run("ichor node upgrade MACHINE")), diag.None
	case seen.Installation.SDBoot == fact.Yes && len(seen.ExtraKernelArgs()) > 0 && seen.HasKernelArgs() != fact.Yes:
		return diag.None, diag.New("machine.install.extraKernelArgs has no effect with systemd-boot").
			With(remedy.Edit("remove it, and set customization.extraKernelArgs in spec.install.schematic or in your own image"))
	}
	return diag.None, diag.None
}
