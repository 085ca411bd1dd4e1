package forecast

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// applyUpgrade gives a call of an upgrade its effect.
func (w *clusterModel) applyUpgrade(s *core.Seen, a core.Action) {
	switch c := &s.Config; a.Kind {
	case core.ActReboot, core.ActLegacyUpgrade:
		if w.boot(s); a.Facts[upgrade.FactBeforeInstall] != "" {
			return
		}
		s.TalosVersion = c.Installer.Version
		s.Installation = installation.Next(w.in.Cluster.Object, w.in.Cluster.Machine(a.Machine), s.Observation, c.Installer).Result()
		if n := w.in.State.FlightOf(a.Machine).Node; n != nil && n.Image == a.Image { // Git may have changed since the install.
			s.TalosVersion, s.Installation.Schematic = n.Version, n.Schematic
		}
		s.Etcd.Version = ""
		s.Hostname = cmp.Or(w.in.Record(a.Machine).BeforeUpgrade.Hostname, s.Hostname) // The image may be the repair.
	case core.ActStage:
		c.Persistent = a.Digest
	case core.ActForfeit:
		s.Etcd.Leader = w.members[slices.IndexFunc(w.members, func(m talos.EtcdMember) bool { return m.ID != s.Etcd.MemberID })].ID
	case core.ActSetImage:
		for component, image := range core.ImagesOf(a) {
			c.Images = c.Images.With(component, image)
		}
		s.KubeletImage, s.ProxyImage, s.StaticPods = c.Images.Kubelet, c.Images.Proxy, nil
		for _, pod := range []render.Component{render.APIServer, render.ControllerManager, render.Scheduler} {
			if image := c.Images.Of(pod); image != "" && a.Component != render.Talos && s.MachineType != "worker" {
				s.StaticPods = append(s.StaticPods, talos.StaticPod{Name: string(pod), Image: image, Started: time.Unix(1, 0), Current: true, Ready: true})
			}
		}
		s.APIServer = talos.Readyz{Ready: fact.Yes, Version: imagename.ReleaseOf(c.Images.APIServer)}
		if a.Component == render.Talos && c.OnlyInstaller {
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
		f.in.State.Upgrade.SnapshotOccasion = order.Occasion
		f.in.State.Upgrade.Snapshot, stored = order.Digest, true
		f.result.Steps = append(f.result.Steps, Step{Event: EventSnapshot})
	}
	return stored
}
