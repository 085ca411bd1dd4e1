// Package restorecheck compares the versions of a snapshot with those of the control planes.
//
// etcd restores a snapshot from a newer release without an error and then fails to start, by which
// time the old data is gone. An unknown version never blocks a restore.
package restorecheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// Node has the releases, such as v3.6 and v1.36, that a control plane runs after a restore. They
// are empty if unknown.
type Node struct {
	Etcd, Kubernetes string
	// Talos and APIServer are full versions, such as v1.36.2.
	Talos, APIServer string
	// MayUpgrade is set if it may run a newer etcd after a reboot.
	MayUpgrade bool
}

// Configured returns the releases of a configured machine.
func Configured(o talos.Observation) Node {
	n := nodeOf(o.Active, o.TalosVersion)
	n.Etcd = cmp.Or(n.Etcd, release(o.Etcd.Version))
	if o.Persistent != nil {
		n = n.or(nodeOf(o.Persistent, o.TalosVersion))
	}
	return n
}

// Installed returns the releases of a machine in maintenance mode once it has the config.
func Installed(o talos.Observation, first *render.Rendered) Node {
	booted, installed := nodeOf(first.Config, o.TalosVersion), nodeOf(first.Config, first.Installer.Version)
	switch o.Preinstalled {
	case fact.Yes:
		return booted
	case fact.No:
		return installed
	}
	return installed.or(booted)
}

func nodeOf(c config.Provider, talosVersion string) Node {
	tags := render.VersionsOf(c)
	if tags.Etcd == "" && talosVersion != "" {
		tags.Etcd = talosrelease.Etcd(talosVersion)
	}
	return Node{Etcd: release(tags.Etcd), Kubernetes: release(tags.APIServer), Talos: talosVersion, APIServer: imagename.ReleaseOf(render.ImagesOf(c).APIServer)}
}

// or describes a machine that may run either etcd.
func (n Node) or(other Node) Node {
	n.MayUpgrade = older(n.Etcd, other.Etcd) || older(other.Etcd, n.Etcd)
	if older(other.Etcd, n.Etcd) {
		n.Etcd = other.Etcd
	}
	return n
}

// release returns v3.6 for 3.6.0 and for v3.6.4-arm64@sha256:..., or "".
func release(version string) string {
	version, _, _ = strings.Cut(version, "@")
	return semver.MajorMinor("v" + strings.TrimPrefix(version, "v"))
}

func older(a, b string) bool { return a != "" && semver.Compare(a, b) < 0 }

func minor(release string) int {
	_, text, _ := strings.Cut(release, ".")
	n, _ := strconv.Atoi(text)
	return n
}

// Nodes are the control planes of a restore, by name.
type Nodes map[string]Node

// CanRecover reports whether a machine has the oldest etcd. A newer one would raise the storage
// version while it is the only member, and the others could not join.
func (nodes Nodes) CanRecover(name string) bool {
	n := nodes[name]
	for _, other := range nodes {
		if older(other.Etcd, n.Etcd) || other.Etcd == n.Etcd && n.MayUpgrade && !other.MayUpgrade {
			return false
		}
	}
	return true
}

// Snapshot has the versions of a snapshot. They are empty if unknown.
type Snapshot struct {
	Storage string
	// Kubernetes and NewestKubernetes are those of its oldest and newest API server.
	Kubernetes, NewestKubernetes string
}

// SnapshotOf prefers a snapshot's contents to its index entry, which may be nil. Some entries have
// the Kubernetes version that Git declared, not the one that ran.
func SnapshotOf(contents revision.Contents, listed *backup.Snapshot) Snapshot {
	s := Snapshot{Storage: contents.StorageVersion, Kubernetes: contents.Kubernetes}
	if s.Kubernetes == "" && listed != nil {
		s.Kubernetes = listed.KubernetesVersion
	}
	s.NewestKubernetes = cmp.Or(contents.NewestKubernetes, s.Kubernetes)
	return s
}

// Check returns an error if the control planes cannot serve the snapshot.
func (nodes Nodes) Check(s Snapshot, acceptOlder bool) error {
	storage, taken := release(s.Storage), release(s.Kubernetes)
	// The newest API server counts, so that a stopped upgrade does not block a restore.
	var newest string
	var tooOld []string
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[name]
		if older(n.Etcd, storage) {
			tooOld = append(tooOld, fmt.Sprintf("%s (etcd %s)", name, n.Etcd))
		}
		if semver.Compare(n.Kubernetes, newest) > 0 {
			newest = n.Kubernetes
		}
	}
	switch {
	case len(tooOld) > 0:
		return fmt.Errorf("the snapshot has etcd storage version %s, which %s cannot read; use a Talos version with etcd %s, or an earlier snapshot",
			storage, strings.Join(tooOld, ", "), storage)
	case older(newest, taken):
		return fmt.Errorf("the snapshot is from Kubernetes %s, and the control planes have %s; use Kubernetes %s, or an earlier snapshot", taken, newest, taken)
	case taken != "" && minor(newest) > minor(taken)+1 && !acceptOlder:
		return fmt.Errorf("the snapshot is from Kubernetes %s, and %s may be unable to read its objects; use a later snapshot, or --accept-older", taken, newest)
	}
	return nil
}
