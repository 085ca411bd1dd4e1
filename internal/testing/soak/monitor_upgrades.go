package soak

import (
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// upgrades checks a call against the invariants of upgrades.
func (o *monitor) upgrades(t taken, i *meant, state *statefile.State, what string) {
	m := t.Machine
	if t.Action == "install" || t.Action == "legacy-upgrade" {
		key := "install " + m.BootID()
		if o.onBoot[key] = append(o.onBoot[key], time.Now()); len(o.onBoot[key]) > 1 {
			o.breach("%s is the second install on that boot", what)
		}
		if i.Operation == "" && semver.Compare(talos.ReleaseOf(t.Note), m.Version) < 0 {
			o.breach("%s is an unsigned downgrade", what)
		}
	}
	if t.Config == nil {
		return
	}
	kubelet := talos.ReleaseOf(t.Config.Images.Kubelet)
	for _, other := range m.Cluster.Machines {
		if other.Active == nil || other.Etcd == nil || !other.Etcd.Has(other.Member) {
			continue
		}
		if server := talos.ReleaseOf(other.Active.Images.APIServer); semver.Compare(semver.MajorMinor(kubelet), server) > 0 {
			o.breach("%s sets kubelet %s, and the API server on %s is at %s", what, kubelet, other.Name, server)
		}
	}
	for _, c := range []talos.Component{talos.APIServer, talos.ControllerManager, talos.Scheduler, talos.Kubelet} {
		u := state.Upgrade
		unfinished := u != nil && u.Component != nil && u.Component.Machine == m.Name && u.Component.Component == string(c)
		if m.Active != nil && !unfinished && semver.Compare(talos.ReleaseOf(t.Config.Images.Of(c)), talos.ReleaseOf(m.Active.Images.Of(c))) < 0 {
			o.breach("%s downgrades %s", what, c)
		}
	}
}
