package soak

import (
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
)

// upgrades checks a call against the invariants of upgrades.
func (o *monitor) upgrades(t taken, i *meant, state *clusterstate.State, what string) {
	m := t.Machine
	if t.Action == "install" || t.Action == "legacy-upgrade" {
		key := "install " + m.BootID()
		if o.onBoot[key] = append(o.onBoot[key], time.Now()); len(o.onBoot[key]) > 1 {
			o.violate(ruleOnce, "%s is the second install on that boot", what)
		}
		if needed := model.SettingFor(t.Note); needed != "" && !m.Persistent.Has(needed) {
			o.violate(ruleInstall, "%s would boot an image without the config that it needs", what)
		}
		if i.Operation == "" && semver.Compare(imagename.ReleaseOf(t.Note), m.Version) < 0 {
			o.violate(ruleSignature, "%s is an unsigned downgrade", what)
		}
	}
	if t.Config == nil {
		return
	}
	for _, c := range []render.Component{render.ControllerManager, render.Kubelet} {
		if client, server := imagename.ReleaseOf(t.Config.Images.Of(c)), m.ServingRelease(); server != "" && semver.Compare(semver.MajorMinor(client), server) > 0 {
			o.violate(ruleVersionSkew, "%s sets %s %s while its own API server serves as %s", what, c, client, server)
		}
	}
	for _, other := range m.Cluster.Machines {
		if other.Active == nil || other.Etcd == nil || !other.Etcd.Has(other.Member) {
			continue
		}
		server := imagename.ReleaseOf(other.Active.Images.APIServer)
		if other == m {
			server = imagename.ReleaseOf(t.Config.Images.APIServer)
		}
		if other != m && m.Cluster.NeverServed(server) {
			continue
		}
		// Through KubePrism, each of these may reach any API server.
		for _, c := range []render.Component{render.ControllerManager, render.Scheduler, render.Kubelet} {
			if other != m && !m.ControlPlane() && m.Active != nil && t.Config.Images.Of(c) == m.Active.Images.Of(c) {
				continue // A worker that has missed a restore's downgrade keeps its kubelet in other changes.
			}
			if client := imagename.ReleaseOf(t.Config.Images.Of(c)); semver.Compare(semver.MajorMinor(client), server) > 0 {
				o.violate(ruleVersionSkew, "%s sets %s %s, and the API server on %s is at %s", what, c, client, other.Name, server)
			}
		}
	}
	if m.Active != nil && m.Cluster.NeverServed(imagename.ReleaseOf(m.Active.Images.Kubelet)) {
		return
	}
	for _, c := range []render.Component{render.APIServer, render.ControllerManager, render.Scheduler, render.Kubelet} {
		unfinished := state.FlightOf(m.Name).Component != nil
		if m.Active != nil && !unfinished && semver.Compare(imagename.ReleaseOf(t.Config.Images.Of(c)), imagename.ReleaseOf(m.Active.Images.Of(c))) < 0 {
			o.violate(ruleVersionSkew, "%s downgrades %s", what, c)
		}
	}
}

// downgrades checks that no API server meets the data of another version in a restore that downgrades Kubernetes.
func (o *monitor) downgrades(m *recovery.Marker, t taken, what string) {
	c := t.Machine.Cluster
	lowersServer := t.Config != nil && t.Machine.Active != nil && t.Config.Images.APIServer != t.Machine.Active.Images.APIServer
	if lowersServer && c.Quorums() > 0 {
		o.violate(ruleVersionSkew, "%s changes the API server while an etcd answers", what)
	}
	if t.Action != string(recovery.ActRecover) || m.Downgrade == "" {
		return
	}
	for _, restored := range m.Machines {
		stored := c.Machine(restored.Name).Persistent
		if stored != nil && semver.Compare(semver.MajorMinor(imagename.ReleaseOf(stored.Images.APIServer)), m.Downgrade) > 0 {
			o.violate(ruleVersionSkew, "%s recovers while %s has the API server %s", what, restored.Name, stored.Images.APIServer)
		}
	}
}
