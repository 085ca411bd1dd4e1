package ops

import (
	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
)

// brokenByConfig refuses a restore while a config change keeps a control plane from booting. The
// machine could not start etcd after its wipe, and the restore would hold up the config's repair.
func (s Situation) brokenByConfig() diag.Message {
	for _, name := range s.Wanted {
		seen, responds := s.In.Observed(name)
		if _, gone := s.Spec.EtcdRestore.Without[name]; gone || !responds || s.Op.Marked || seen.Stage != "booting" || seen.Etcd.Service != "" {
			continue
		}
		c, r := seen.Config, core.FlightOf(s.Next, name).Rollout
		// A change that was already waiting while the machine was healthy is not its repair.
		repairs := c.NeedsReboot && c.Active != c.Wanted && s.Next.Machines[name].Withheld == "" && core.NeedsRepair(s.In, s.Next, name)
		if repairs || r != nil && r.WasReady && r.Digest == c.Active {
			return unchanged(diag.Newf("%s does not finish booting with its config, and a restore cannot change that", name).
				With(remedy.Cancel.Then(remedy.Edit("revert or correct the commit")), remedy.Resume.When("only if etcd still fails with a working config")))
		}
	}
	return diag.None
}
