package installation

import (
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
)

// GRUBRemedy brings a schematic's kernel arguments into effect on a machine that boots with GRUB.
const GRUBRemedy = "repeat them in machine.install.extraKernelArgs or, from Talos 1.12, replace that with grubUseUKICmdline: true"

// Pending says what a reinstall would bring into effect although the version and schematic match Git, if anything.
func (i Install) Pending() diag.Message {
	upgrade := remedy.Run("ichor node upgrade MACHINE")
	if i.ChangesPlatform() && lostPlatform(i) == nil {
		return diag.Newf("the platform changes from %s to %s at the next upgrade", i.On.Platform, i.platform()).With(upgrade)
	}
	if i.lacksSchematicArgs() && !i.ownCmdline() {
		return diag.New("the kernel lacks arguments of its schematic; they take effect at the next upgrade").With(upgrade)
	}
	return diag.None
}

// Ignored says which declared kernel arguments no install brings into effect, or returns "".
func (i Install) Ignored() string {
	next := i.Result()
	next.Cmdline = i.On.Cmdline + " " + i.Options.KernelArgs
	if i.ownCmdline() && i.On.Cmdline != "" && next.HasSchematicArgs() == fact.No {
		return "the schematic's kernel arguments have no effect, because GRUB keeps its own command line; " + GRUBRemedy
	}
	return ""
}

// lacksSchematicArgs reports whether GRUB has started the declared schematic without its arguments.
func (i Install) lacksSchematicArgs() bool {
	if i.On.SDBoot != fact.No || i.Installer.SameSchematic(i.On) != fact.Yes {
		return false
	}
	return i.On.HasSchematicArgs() == fact.No
}

// OtherDisk describes a machine that runs from another disk than its install disk.
func OtherDisk(system string) string {
	return fmt.Sprintf("Talos stays on %s, which is not the declared install disk; correct spec.install or, to move Talos, "+
		"erase all of %[1]s and install again; a removal with --erase-system-disk does that for a configured machine", system)
}
