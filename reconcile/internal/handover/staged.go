package handover

import "ichor.maesh.dev/reconcile/internal/steps"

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
