package talos

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
)

// HasKernelArgs reports whether the running kernel has the extraKernelArgs of the active config. It
// is Unknown if there are none, or if the command line was not read.
func (o Observation) HasKernelArgs() fact.Fact {
	wanted := o.ExtraKernelArgs()
	if len(wanted) == 0 || o.Installation.Cmdline == "" {
		return fact.Unknown
	}
	return fact.Of(hasKernelArgs(o.Installation.Cmdline, wanted))
}

// HasSchematicArgs is like [Observation.HasKernelArgs], for the arguments of the installed schematic.
func (on Installation) HasSchematicArgs() fact.Fact {
	if on.Boot.KernelArgs == "" || on.Cmdline == "" {
		return fact.Unknown
	}
	return fact.Of(hasKernelArgs(on.Cmdline, on.Boot.Args()))
}

// ExtraKernelArgs returns machine.install.extraKernelArgs of the active config.
func (o Observation) ExtraKernelArgs() []string {
	if o.Active == nil || o.Active.Machine() == nil || o.Active.Machine().Install() == nil {
		return nil
	}
	return o.Active.Machine().Install().ExtraKernelArgs()
}

// hasKernelArgs compares a command line with arguments, where "-name" removes a default one. It
// skips those whose result is not obvious: quoted ones, and names that are both added and removed.
func hasKernelArgs(cmdline string, wanted []string) bool {
	running := strings.Fields(cmdline)
	named := func(name string) func(string) bool {
		return func(arg string) bool { return arg == name || strings.HasPrefix(arg, name+"=") }
	}
	for _, arg := range wanted {
		name, _, hasValue := strings.Cut(arg, "=")
		name, removes := strings.CutPrefix(name, "-")
		switch {
		case arg == "" || strings.ContainsAny(arg, "\"'\\ \t\n"):
		case removes:
			if !hasValue && !slices.ContainsFunc(wanted, named(name)) && slices.ContainsFunc(running, named(name)) {
				return false
			}
		case !slices.ContainsFunc(wanted, named("-"+name)) && !slices.Contains(running, arg) && !slices.Contains(running, strings.TrimSuffix(arg, "=")):
			return false
		}
	}
	return true
}
