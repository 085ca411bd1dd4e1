package storage

import (
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
)

// Extent is how much of a machine a wipe erases.
type Extent int

// The extents. The zero value is the usual wipe.
const (
	// Ephemeral is /var, without the volumes that are mounted there.
	Ephemeral Extent = iota
	// EtcdOnly is etcd's own partition.
	EtcdOnly
	// SystemDisk includes the volumes on that disk.
	SystemDisk
	// Gone is a machine that is not wiped, but whose data cannot be counted on: it is permanently
	// down, or was reinstalled.
	Gone
)

// Wipe is what happens to one machine.
type Wipe struct {
	Machine string
	// Hostname identifies its Node. It is "" if unknown.
	Hostname string
	Extent   Extent
	// Mounts are the mount points of its volumes that are not part of EPHEMERAL, if MountsKnown is set.
	Mounts      []string
	MountsKnown bool
	// Unready are the mount points of declared volumes that were not seen ready. What is written
	// there may be on EPHEMERAL.
	Unready []string
	// Locked are the mount points of the volumes whose keys the wipe destroys. LockedDevice is set
	// if a raw volume may be among those.
	Locked       []string
	LockedDevice bool
	// Evicts is set if Longhorn first moves the last replicas off the machine.
	Evicts bool
}

// userVolumes is where Talos mounts the volumes that a config declares.
const userVolumes = "/var/mnt"

// Erases reports whether the wipe erases a path of the machine. Talos has no other writable place
// than EPHEMERAL and those volumes: /opt, for example, is an overlay on EPHEMERAL.
func (w Wipe) Erases(file string) fact.Fact {
	if w.Extent == EtcdOnly || w.Extent == Gone {
		return fact.No
	}
	if file == "" {
		return fact.Unknown
	}
	file = path.Clean(file)
	device := !path.IsAbs(file) || within(file, "/dev") // Longhorn also names a disk by its PCI address.
	mounted := withinAny(file, w.Mounts)
	switch {
	case withinAny(file, w.Locked):
		return fact.Yes
	case withinAny(file, w.Unready), device && w.LockedDevice:
		return fact.Unknown
	case (device || mounted) && w.Extent == SystemDisk:
		return fact.Unknown // It may be a partition of that disk.
	case device || mounted:
		return fact.No
	case !w.MountsKnown && within(file, userVolumes):
		return fact.Unknown
	}
	return fact.Yes
}

func withinAny(file string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(file, dir) })
}

func within(file, dir string) bool {
	dir = path.Clean(dir)
	return file == dir || strings.HasPrefix(file, dir+"/")
}

// isNode reports whether a Node is the machine's. Either name may lack the domain.
func (w Wipe) isNode(node string) bool {
	if w.Hostname == "" {
		return false
	}
	host := strings.ToLower(w.Hostname)
	return node == host || strings.HasPrefix(node, host+".") || strings.HasPrefix(host, node+".")
}
