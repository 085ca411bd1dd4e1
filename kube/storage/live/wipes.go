package live

import (
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	documents "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/talos"
)

// Wipe describes the wipe of a machine's EPHEMERAL partition. The observation may be empty.
func Wipe(machine string, o talos.Observation) storage.Wipe {
	w := storage.Wipe{Machine: machine}
	if o.Mode != talos.ModeConfigured {
		return w
	}
	w.Hostname = o.Hostname
	if o.Active == nil {
		return w
	}
	w.MountsKnown = true
	directories := directoryVolumes(o.Active)
	for _, volume := range talos.DeclaredVolumes(o.Active) {
		mount := mountPoint(volume.ID)
		switch {
		case mount == "", slices.Contains(directories, volume.ID):
		case inUse(o.Volumes, volume.ID):
			w.Mounts = append(w.Mounts, mount)
		default:
			w.Unready = append(w.Unready, mount)
		}
	}
	if o.Active.RawV1Alpha1() == nil {
		return w
	}
	for _, disk := range o.Active.Machine().Disks() {
		for _, partition := range disk.Partitions() {
			w.Mounts = append(w.Mounts, partition.MountPoint())
		}
	}
	return w
}

// EtcdWipe describes the wipe that deletes a machine's etcd data, as in a restore or a rejoin.
func EtcdWipe(machine string, o talos.Observation) storage.Wipe {
	w := Wipe(machine, o)
	if o.Installation.EtcdHasPartition() {
		w.Extent = storage.EtcdOnly
	}
	return w
}

// RemovalWipe describes the wipe of EPHEMERAL and STATE.
func RemovalWipe(machine string, o talos.Observation) storage.Wipe {
	w := Wipe(machine, o)
	if !w.MountsKnown {
		w.LockedDevice = true // Nothing rules that out.
		return w
	}
	for _, id := range lockedVolumes(o.Active) {
		if strings.HasPrefix(id, constants.RawVolumePrefix) {
			w.LockedDevice = true
		} else {
			w.Locked = append(w.Locked, mountPoint(id))
		}
	}
	return w
}

// VolumeFates sorts the IDs of a machine's declared volumes by what a wipe of EPHEMERAL and STATE does to them.
type VolumeFates struct {
	Kept []string
	// Directories are part of EPHEMERAL, and Locked cannot be opened without STATE.
	Directories, Locked []string
	// Unready were not seen ready, so what was written to them may be on EPHEMERAL.
	Unready []string
}

// FatesInRemoval returns the fates of a config's volumes. observed is empty if the machine was not read.
func FatesInRemoval(c config.Provider, observed []talos.Volume) (fates VolumeFates) {
	fates.Directories, fates.Locked = directoryVolumes(c), lockedVolumes(c)
	for _, volume := range talos.DeclaredVolumes(c) {
		switch id := volume.ID; {
		case slices.Contains(fates.Directories, id), slices.Contains(fates.Locked, id):
		case strings.HasPrefix(id, constants.SwapVolumePrefix): // It has no data to keep.
		case inUse(observed, id):
			fates.Kept = append(fates.Kept, id)
		default:
			fates.Unready = append(fates.Unready, id)
		}
	}
	return fates
}

// inUse reports whether a volume is ready and, unless it is a raw one, mounted.
func inUse(observed []talos.Volume, id string) bool {
	n := slices.IndexFunc(observed, func(v talos.Volume) bool { return v.ID == id && v.Ready })
	return n >= 0 && (observed[n].Mounted || mountPoint(id) == "")
}

// mountPoint returns "" for a raw or swap volume.
func mountPoint(id string) string {
	for _, prefix := range []string{constants.UserVolumePrefix, constants.ExistingVolumePrefix, constants.ExternalVolumePrefix} {
		if name, ok := strings.CutPrefix(id, prefix); ok {
			return path.Join(constants.UserVolumeMountPoint, name)
		}
	}
	return ""
}

func directoryVolumes(c config.Provider) (ids []string) {
	for _, volume := range c.UserVolumeConfigs() {
		if volume.Type().ValueOr(block.VolumeTypePartition) == block.VolumeTypeDirectory {
			ids = append(ids, constants.UserVolumePrefix+volume.Name())
		}
	}
	return ids
}

// lockedVolumes returns the volumes whose keys all need the random salt that Talos keeps on STATE.
func lockedVolumes(c config.Provider) (ids []string) {
	for _, volume := range c.UserVolumeConfigs() {
		if lockedToState(volume.Encryption()) {
			ids = append(ids, constants.UserVolumePrefix+volume.Name())
		}
	}
	for _, volume := range c.RawVolumeConfigs() {
		if lockedToState(volume.Encryption()) {
			ids = append(ids, constants.RawVolumePrefix+volume.Name())
		}
	}
	return ids
}

func lockedToState(encryption documents.EncryptionConfig) bool {
	if encryption == nil || len(encryption.Keys()) == 0 {
		return false
	}
	return !slices.ContainsFunc(encryption.Keys(), func(key documents.EncryptionKey) bool { return !key.LockToSTATE() })
}
