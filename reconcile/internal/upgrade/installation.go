package upgrade

import (
	"fmt"

	"ichor.maesh.dev/internal/installation"
	"ichor.maesh.dev/internal/installation/imagename"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// NextInstall describes an install that starts now, and therefore reads the machine's active config.
func NextInstall(in *core.Input, m *schema.TalosMachine, seen core.Seen) installation.Install {
	next := installation.Next(in.Cluster.Object, m, seen.Observation, seen.Config.Installer)
	if seen.Active != nil && seen.Config.Active != seen.Config.Wanted {
		next.Options = talos.InstallOptionsOf(seen.Active)
	}
	return next
}

// LossObjection holds a first install or an upgrade that would lose something that the machine boots with.
func LossObjection(in *core.Input, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	losses := NextInstall(in, m, seen).Losses()
	if len(losses) == 0 {
		return core.Verdict{}
	}
	message := losses[0].Message(m.Metadata.Name)
	switch losses[0].Of {
	case installation.Platform:
		return core.Verdict{Reason: "WouldChangePlatform", Message: message}
	case installation.Overlay:
		return core.Verdict{Reason: "WouldLoseOverlay", Message: message}
	case installation.KernelArgs:
		return core.Verdict{Reason: "WouldLoseKernelArguments", Message: message}
	case installation.SecureBoot:
		return core.Verdict{Reason: "WouldLoseSecureBoot", Message: message}
	default:
		return core.Verdict{Reason: "WouldLoseExtensions", Message: message}
	}
}

// expectedAfter returns what a machine must show after its install, beyond the version and schematic.
func expectedAfter(in *core.Input, m *schema.TalosMachine, seen core.Seen) (expected statefile.ExpectedBoot) {
	next := NextInstall(in, m, seen)
	platform := next.Result().Platform
	if next.ChangesPlatform() {
		return statefile.ExpectedBoot{Platform: platform} // Git asks for the hostname of the new platform.
	}
	if platform != imagename.Metal || !next.Result().Boot.Known {
		expected.Platform = platform
	}
	if !declaresHostname(m, seen) {
		expected.Hostname = seen.Hostname
	}
	return expected
}

func declaresHostname(m *schema.TalosMachine, seen core.Seen) bool {
	return m.Spec.Hostname != "" || talos.NodeName(seen.Active) != ""
}

// deviation says how a machine that is back differs from what its install was to leave, or returns "".
func (n node) deviation() string {
	m, seen, expected := n.In.Cluster.Machine(n.Machine), n.seen(), n.Expected
	platform := seen.Installation.Platform
	if expected.Platform != "" && platform != expected.Platform {
		if installation.Platform.AllowedBy(n.In.Cluster.Object) && !NextInstall(n.In, m, seen).ChangesPlatform() {
			return ""
		}
		return fmt.Sprintf("%s came back on the platform %s instead of %s; to accept that, annotate the cluster with %s; "+
			"to go back, declare an installer for %[3]s in the same commit, and run 'ichor node upgrade %[1]s'",
			n.Machine, platform, expected.Platform, installation.Platform.Annotation())
	}
	if expected.Hostname != "" && seen.Hostname != expected.Hostname && !declaresHostname(m, seen) {
		return fmt.Sprintf("%s came back with the hostname %s instead of %s, and so as another Node; set spec.hostname of every machine to the name that it should keep",
			n.Machine, seen.Hostname, expected.Hostname)
	}
	return ""
}
