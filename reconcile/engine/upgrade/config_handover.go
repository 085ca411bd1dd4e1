package upgrade

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

// The config that boots with an install has its own handover, because the last control plane to get
// that config need not be the last to get the image.

// installChangesManager reports whether a healthy machine's install boots other settings of its controller manager.
func installChangesManager(d *steps.Decision, m *schema.TalosMachine, signed bool) bool {
	name := m.Metadata.Name
	if !d.In.Seen[name].Config.ChangesManager || core.NeedsRepair(d.In, d.Next, name) {
		return false
	}
	digest, _ := configToStage(d, m, signed)
	return digest != ""
}

// awaitConfigHandover returns the zero Result once a machine may boot the config in Git with its new image.
func awaitConfigHandover(d *steps.Decision, m *schema.TalosMachine) steps.Result {
	name := m.Metadata.Name
	if !installChangesManager(d, m, false) {
		return steps.Result{}
	}
	if peer := handover.StagedPeer(d, name); peer != "" {
		return waiting(handover.WaitForPeer(d, name, peer))
	}
	return awaitHandover(d, name, func(other string) bool { return d.In.Seen[other].Config.ChangesManager })
}
