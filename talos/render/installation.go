package render

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// FactoryImage returns the untagged Image Factory installer that reproduces the installation. It
// returns "" if the default installer does, or if the image was built elsewhere.
func (on Installation) FactoryImage() string {
	if on.Schematic == "" && (on.Extensions != "" || on.SecureBoot == fact.Yes) {
		return ""
	}
	name := imagename.Default()
	name.Schematic = cmp.Or(on.Schematic, schema.EmptySchematic)
	name.SecureBoot = on.SecureBoot == fact.Yes
	// Nothing authenticates the machine, so its answer must not choose the registry.
	if imagename.HasInstaller(on.Platform) {
		name.Platform = on.Platform
	}
	if name == imagename.Default() {
		return ""
	}
	return name.String()
}

// HasSchematicArgs is like [Observation.HasKernelArgs], for the arguments of the installed schematic.
func (on Installation) HasSchematicArgs() fact.Fact {
	if on.Boot.KernelArgs == "" || on.Cmdline == "" {
		return fact.Unknown
	}
	return fact.Of(HasKernelArgs(on.Cmdline, on.Boot.Args()))
}

// HasKernelArgs compares a command line with arguments, where "-name" removes a default one. It
// skips those whose result is not obvious: quoted ones, and names that are both added and removed.
func HasKernelArgs(cmdline string, wanted []string) bool {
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

// Installation describes what is installed on a machine. No config change alters it.
type Installation struct {
	// Known is false if the machine did not report it.
	Known bool
	// Schematic is the Image Factory schematic ID; empty for an image built elsewhere.
	Schematic string
	// StateEncrypted and EphemeralEncrypted describe the system volumes.
	StateEncrypted, EphemeralEncrypted fact.Fact
	// Extensions names the system extensions, separated by commas.
	Extensions string
	// SDBoot is No for GRUB. In maintenance mode it is Talos's flag, which BootEntries.SystemdBoot cannot correct.
	SecureBoot, SDBoot fact.Fact
	// Dedicated names those of ETCD, CRI, KUBELET and LOG that are partitions, separated by commas.
	Dedicated string
	// VolumeDisks names the disks besides the system disk that hold system volumes, separated by commas.
	VolumeDisks string
	// Platform is a name such as metal or nocloud. It is empty if the machine did not report it.
	Platform string
	// Boot is known if the image contains its schematic, as those of the Image Factory do.
	Boot schematic.Boot
	// Cmdline is the kernel command line of a configured machine. It can contain tokens, so it must
	// not be printed.
	Cmdline string
}

// EtcdHasPartition reports whether etcd's data is known to be outside EPHEMERAL.
func (i Installation) EtcdHasPartition() bool {
	return slices.Contains(strings.Split(i.Dedicated, ", "), constants.EtcdDataVolumeID)
}

// EtcdPartition returns the label of the partition that holds etcd's data.
func (i Installation) EtcdPartition() string {
	if i.EtcdHasPartition() {
		return constants.EtcdDataVolumeID
	}
	return constants.EphemeralPartitionLabel
}
