package model

import (
	"slices"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// trackFirstServer follows a new etcd until its first API server serves.
func (m *Machine) trackFirstServer() {
	e := m.Etcd
	if e == nil || m.Active == nil || !e.unwritten && len(e.stillborn) == 0 {
		return
	}
	if m.Serves() {
		e.unwritten = false
		delete(e.stillborn, m.ServingRelease())
		return
	}
	if e.unwritten {
		if e.stillborn == nil {
			e.stillborn = map[string]bool{}
		}
		e.stillborn[imagename.ReleaseOf(m.Active.Images.APIServer)] = true
	}
}

// NeverServed reports whether a new cluster had a Kubernetes release before its first API server
// served, and none has served with it since. Nothing in etcd can depend on that release.
func (c *Cluster) NeverServed(release string) bool {
	return slices.ContainsFunc(c.LiveEtcds(), func(e *Etcd) bool { return e.stillborn[release] })
}
