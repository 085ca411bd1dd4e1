package talos

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/render"
)

// HasKernelArgs reports whether the running kernel has the extraKernelArgs of the active config. It
// is Unknown if there are none, or if the command line was not read.
func (o Observation) HasKernelArgs() fact.Fact {
	wanted := o.ExtraKernelArgs()
	if len(wanted) == 0 || o.Installation.Cmdline == "" {
		return fact.Unknown
	}
	return fact.Of(render.HasKernelArgs(o.Installation.Cmdline, wanted))
}

// ExtraKernelArgs returns machine.install.extraKernelArgs of the active config.
func (o Observation) ExtraKernelArgs() []string {
	if o.Active == nil || o.Active.Machine() == nil || o.Active.Machine().Install() == nil {
		return nil
	}
	return o.Active.Machine().Install().ExtraKernelArgs()
}
