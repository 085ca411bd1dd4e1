package handover

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// StagedPeer returns a control plane that must boot or drop its staged config before the controller
// manager of a machine may change, or "". Await counts that peer as unchanged, but a power cut would change it.
func StagedPeer(d *steps.Decision, name string) (peer string) {
	own := d.In.Seen[name].Config
	if !own.ChangesManager || !enabled(d) {
		return ""
	}
	if own.ManagerStaged {
		return "" // A power cut already changes it, and the new config may be a correction.
	}
	for _, other := range others(d, name) {
		switch view := d.In.Seen[other].Config; {
		case view.ManagerStaged:
			peer = other
		case view.ChangesManager:
			return "" // This one keeps its controller manager through a boot.
		}
	}
	return peer
}

// WaitForPeer explains the wait for the result of StagedPeer.
func WaitForPeer(d *steps.Decision, name, peer string) diag.Message {
	cause := diag.Newf("%s keeps its controller manager until %s has rebooted with its staged config", name, peer)
	if _, paused := core.Paused(d.In.Cluster.Machine(peer).Metadata); paused {
		return cause.With(remedy.Edit("unpause %s", peer))
	}
	return cause.With(core.Reboot(peer))
}
