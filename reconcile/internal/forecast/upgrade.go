package forecast

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/talos"
)

// applyUpgrade gives a call of an upgrade its effect.
func (w *clusterModel) applyUpgrade(s *core.Seen, a core.Action) {
	switch c := &s.Config; a.Kind {
	case core.ActReboot, core.ActLegacyUpgrade:
		w.boot(s)
		s.TalosVersion, s.Installation.Schematic = c.Installer.Version, c.Installer.Schematic
		if n := core.FlightOf(w.in.State, a.Machine).Node; n != nil && n.Image == a.Image { // Git may have changed since the install.
			s.TalosVersion, s.Installation.Schematic = n.Version, n.Schematic
		}
		s.Etcd.Version, s.Installation.Cmdline = "", ""
	case core.ActForfeit:
		s.Etcd.Leader = w.members[slices.IndexFunc(w.members, func(m talos.EtcdMember) bool { return m.ID != s.Etcd.MemberID })].ID
	case core.ActSetImage:
		c.Images = c.Images.With(a.Component, a.Image)
		s.KubeletImage, s.ProxyImage = c.Images.Kubelet, c.Images.Proxy
		s.StaticPods = []talos.StaticPod{{Name: string(a.Component), Image: a.Image, Started: time.Unix(1, 0), Current: true, Ready: true}}
		if a.Scheduler != "" {
			c.Images.Scheduler = a.Scheduler
			s.StaticPods = append(s.StaticPods, talos.StaticPod{Name: string(talos.Scheduler), Image: a.Scheduler, Started: time.Unix(1, 0), Current: true, Ready: true})
		}
		s.APIServer = talos.Readyz{Ready: talos.Yes, Version: talos.ReleaseOf(c.Images.APIServer)}
		if a.Component == talos.Talos && c.OnlyInstaller {
			c.Active, c.Persistent = c.Wanted, c.Wanted
			arrive(c)
		}
	}
	if upgrade.UpToDate(*s) {
		s.Config.Upgrade = ""
	}
}

// storeSnapshots fulfils the snapshot requests of an upgrade.
func (f *forecaster) storeSnapshots(plan core.Plan) (stored bool) {
	for _, order := range plan.Backups {
		if f.in.State.Upgrade == nil {
			break
		}
		f.in.State = core.CloneState(f.in.State)
		f.in.State.Upgrade.Snapshot, stored = order.Digest, true
		f.result.Steps = append(f.result.Steps, Step{Event: EventSnapshot})
	}
	return stored
}
