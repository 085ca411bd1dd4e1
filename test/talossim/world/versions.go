package world

import (
	"slices"
	"sync"
)

// Start records that a kubelet or an API server started. An empty Version means that it is gone.
type Start struct{ Cluster, Machine, Component, Version string }

// EtcdVersion is what an etcd member tells its peers.
type EtcdVersion struct{ Binary, Storage string }

// Versions tracks the versions that the machines run.
type Versions struct {
	mu     sync.Mutex
	starts []Start
	etcd   map[string]EtcdVersion
}

// Record appends to the history.
func (v *Versions) Record(start Start) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.starts = append(v.starts, start)
}

// Starts returns the history, oldest first.
func (v *Versions) Starts() []Start {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.starts)
}

// SetEtcd records the version of the member at a peer URL.
func (v *Versions) SetEtcd(peer string, version EtcdVersion) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.etcd == nil {
		v.etcd = map[string]EtcdVersion{}
	}
	v.etcd[peer] = version
}

// Etcd returns the latest version of the member at a peer URL.
func (v *Versions) Etcd(peer string) EtcdVersion {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.etcd[peer]
}
