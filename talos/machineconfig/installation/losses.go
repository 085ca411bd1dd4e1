package installation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

// Property is a part of an installation that an install can lose.
type Property string

// The annotation schema.AnnotationAllowChange accepts the names of the first three.
const (
	Platform   Property = "platform"
	Overlay    Property = "overlay"
	KernelArgs Property = "kernel-arguments"
	Extensions Property = "extensions"
	SecureBoot Property = "secure-boot"
)

// AllowedBy reports whether the cluster's annotation lists the property.
func (p Property) AllowedBy(cluster *schema.TalosCluster) bool {
	return transition.Danger{Name: string(p)}.AllowedBy(cluster)
}

// Annotation returns the quoted annotation that allows a change of the property.
func (p Property) Annotation() string {
	return fmt.Sprintf("'%s: %s'", schema.AnnotationAllowChange, p)
}

// Loss is something that an install would take from a machine, although Git does not ask for that.
type Loss struct {
	Of Property
	// Cause continues a sentence that starts with the machine.
	Cause  string
	Remedy string
}

// Message describes the loss of the named machine.
func (l Loss) Message(machine string) string { return display.Text(l.Diagnose(machine)) }

// Diagnose is Message as data.
func (l Loss) Diagnose(machine string) diag.Message {
	return diag.New(machine + " " + l.Cause).With(remedy.Edit("%s", l.Remedy))
}

// Losses returns what the install would lose. Extensions come first, because a factory image that keeps them keeps the rest too.
func (i Install) Losses() (losses []Loss) {
	checks := []func(Install) *Loss{lostExtensions, lostSecureBoot, lostPlatform, lostOverlay, lostKernelArgs}
	if i.Returns {
		checks = []func(Install) *Loss{lostSecureBoot, lostPlatform} // The schematic decides the others.
	}
	for _, check := range checks {
		if loss := check(i); loss != nil {
			losses = append(losses, *loss)
		}
	}
	return losses
}

// setImage is the remedy for an installer of the wrong kind.
func (i Install) setImage() string {
	where := "in its file, or in the cluster's if all machines are alike"
	if own := i.Machine.Spec.Install; own != nil && own.Image != "" {
		where = "in its file"
	}
	if i.Installer.Image != i.Cluster.Spec.Target(i.Machine.Spec).Image {
		where += ", and remove the installer from its patches"
	}
	return fmt.Sprintf("set spec.install.image to %s %s", i.FittingImage(), where)
}

func lostExtensions(i Install) *Loss {
	if !i.Installer.LosesExtensions(i.On) {
		return nil
	}
	edit := "set spec.install.schematic or spec.install.image"
	if i.On.Schematic != "" {
		edit = i.setImage()
	}
	return &Loss{
		Of:     Extensions,
		Cause:  fmt.Sprintf("has extensions or other customizations (%s) that the default installer lacks", cmp.Or(i.On.Extensions, "a schematic")),
		Remedy: "to keep them, " + edit + "; to drop them, declare an empty schematic",
	}
}

func lostSecureBoot(i Install) *Loss {
	if !i.Installer.LosesSecureBoot(i.On) {
		return nil
	}
	return &Loss{Of: SecureBoot, Cause: "uses Secure Boot and could not boot the system of its installer", Remedy: i.setImage()}
}

func lostPlatform(i Install) *Loss {
	if i.On.Platform == "" || i.platform() == i.ownPlatform() || Platform.AllowedBy(i.Cluster) {
		return nil
	}
	runs := "runs"
	if i.On.Platform != i.ownPlatform() {
		if i.Installer.Schematic == "" {
			return nil // A custom image may be the repair.
		}
		runs = "ran"
	}
	edit := i.setImage()
	if platformArgument(append(i.boot().Args(), strings.Fields(i.Options.KernelArgs)...)) == i.platform() {
		edit = "remove talos.platform from its extraKernelArgs"
	}
	return &Loss{
		Of:     Platform,
		Cause:  fmt.Sprintf("%s on %s, but its installer is for %s, so it could lose its address, hostname and link names", runs, i.ownPlatform(), i.platform()),
		Remedy: edit + "; to change the platform, annotate the cluster with " + Platform.Annotation(),
	}
}

func lostOverlay(i Install) *Loss {
	board, next := i.On.Boot.Overlay, i.boot()
	if board == "" || next.Overlay == board {
		return nil
	}
	if i.Installer.Schematic == "" {
		return nil // Nothing describes a custom image.
	}
	if Overlay.AllowedBy(i.Cluster) {
		return nil
	}
	problem := "its new schematic lacks"
	if !next.Known {
		problem = "Ichor cannot look for in a schematic that is only an ID"
	}
	return &Loss{
		Of:     Overlay,
		Cause:  fmt.Sprintf("boots with the board overlay %s, which %s", printable.Text(board), problem),
		Remedy: "set its spec.install.schematic to a file with that overlay; to install anyway, annotate the cluster with " + Overlay.Annotation(),
	}
}

// carriedOver are the names and arguments that the installer puts on GRUB's own command line by itself.
var carriedOver = []string{
	"console=tty0", "console=ttyS0", constants.KernelParamPlatform, constants.KernelParamConfig, constants.KernelParamNetIfnames,
	constants.KernelParamSideroLink, constants.KernelParamEventsSink, constants.KernelParamLoggingKernel,
	constants.KernelParamEquinixMetalEvents, constants.KernelParamAuditdDisabled, constants.KernelParamDashboardDisabled,
	constants.KernelParamEnforceModuleSigVerify,
}

// lostKernelArgs finds the schematic's arguments that the boot image came with, and that GRUB would drop.
func lostKernelArgs(i Install) *Loss {
	if !i.ownCmdline() || KernelArgs.AllowedBy(i.Cluster) {
		return nil
	}
	running, fromConfig := strings.Fields(i.On.Cmdline), strings.Fields(i.Options.KernelArgs)
	if i.First {
		running = i.On.Boot.Args()
	}
	declared := i.boot()
	if !declared.Known {
		declared = i.On.Boot // Nothing shows that Git means to drop them.
	}
	var lost []string
	for _, arg := range declared.Args() {
		name, _, _ := strings.Cut(arg, "=")
		kept := slices.Contains(carriedOver, name) || slices.Contains(carriedOver, arg) || slices.Contains(fromConfig, arg)
		if slices.Contains(running, arg) && !kept {
			lost = append(lost, printable.Text(name))
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return &Loss{
		Of:     KernelArgs,
		Cause:  fmt.Sprintf("would lose kernel arguments of its schematic (%s), because GRUB keeps its own command line", plural.List(lost, 3)),
		Remedy: GRUBRemedy + ", before any other config change; to drop them, annotate the cluster with " + KernelArgs.Annotation(),
	}
}
