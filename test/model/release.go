package model

import (
	"cmp"
	"sync"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// defaultEtcd is the etcd that a Talos version runs: its image, and its release, such as v3.6.
type defaultEtcd struct{ image, release string }

var defaultEtcds sync.Map // Each tick asks for every control plane.

func (m *Machine) defaultEtcd() defaultEtcd {
	known, found := defaultEtcds.Load(m.Version)
	if !found {
		images, _ := talosrelease.DefaultImages(m.Version)
		release := cmp.Or(talosrelease.Etcd(m.Version), "v3.5")
		if talosrelease.IsUntested(m.Version) { // The model takes the hardest case: a new etcd release.
			release = talosrelease.Offset(talosrelease.Etcd(talosrelease.Latest), 1)
		}
		known = defaultEtcd{images.Etcd, release}
		defaultEtcds.Store(m.Version, known)
	}
	return known.(defaultEtcd)
}
