package model

import (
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
		known = defaultEtcd{images.Etcd, talosrelease.Etcd(m.Version)}
		defaultEtcds.Store(m.Version, known)
	}
	return known.(defaultEtcd)
}
