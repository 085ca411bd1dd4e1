package ops

import (
	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
)

// brokenByConfig refuses a restore while a config change keeps a control plane from booting. The
// machine could not start etcd after its wipe, and the restore would hold up the config's repair.
func (s Situation) brokenByConfig() diag.Message {
	if s.Op.Marked {
		return diag.None
	}
	for _, name := range s.Wanted {
		if _, gone := s.Spec.EtcdRestore.Without[name]; gone || !s.configStopsBoot(name) {
			continue
		}
		return unchanged(diag.Newf("%s does not finish booting with its config, and a restore cannot change that", name).With(
			remedy.Cancel.Then(remedy.Edit("revert or correct the commit")),
			remedy.Resume.When("only if etcd still fails with a working config"),
		))
	}
	return diag.None
}

// configStopsBoot reports whether a machine has not reached its services, and its config may be the cause.
func (s Situation) configStopsBoot(name string) bool {
	seen, _ := s.In.Observed(name)
	if seen.Stage != "booting" || seen.Etcd.Service != "" {
		return false
	}
	config := seen.Config
	rollout := core.FlightOf(s.Next, name).Rollout
	bootsChange := rollout != nil && rollout.Digest == config.Active
	if bootsChange && rollout.WasReady {
		return true
	}
	if s.Next.Machines[name].Withheld != "" {
		return false // It was healthy with this config while the next one waited.
	}
	stuck := core.NeedsRepair(s.In, s.Next, name)
	if stuck && config.NeedsReboot && config.Active != config.Wanted {
		return true
	}
	// Nothing shows whether the cause is the config, or data that the wipe removes. The operator decides by resuming.
	return (stuck || bootsChange) && s.Op.Pause == 0
}
