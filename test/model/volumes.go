package model

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/talos"
)

// MissingDisk is a disk selector that matches on no modelled machine.
const MissingDisk = `disk.transport == "nvme"`

// volumes returns the declared volumes. As in Talos, a failed one leaves the machine ready.
func (m *Machine) volumes() []talos.Volume {
	volumes := slices.Clone(m.Active.volumes)
	for n := range volumes {
		v := &volumes[n]
		switch {
		case !m.mounted():
			v.Phase = "waiting"
		case m.DataDiskDead || v.Message != "":
			v.Phase, v.Message = "failed", noDisk
		default:
			v.Phase, v.Ready, v.Mounted = "ready", true, true
		}
	}
	return volumes
}

// awaitsTPMLock reports whether a failed volume with a TPM key keeps the container runtime from starting.
func (m *Machine) awaitsTPMLock() bool {
	if !m.DataDiskDead || m.Stage != StageBooting || semver.Compare(m.Version, "v1.14.9") < 0 {
		return false
	}
	return slices.ContainsFunc(m.Active.Provider.UserVolumeConfigs(), func(volume config.UserVolumeConfig) bool {
		encryption := volume.Encryption()
		return encryption != nil && slices.ContainsFunc(encryption.Keys(), func(key config.EncryptionKey) bool { return key.TPM() != nil })
	})
}

const noDisk = "no disks matched selector for volume"

// readVolumes finds the config's volumes. Those that cannot be provisioned have a message.
func (c *Config) readVolumes() {
	c.volumes = talos.DeclaredVolumes(c.Provider)
	for _, declared := range c.Provider.UserVolumeConfigs() {
		if selector, set := declared.Provisioning().DiskSelector().Get(); set && strings.Contains(selector.String(), "nvme") {
			n := slices.IndexFunc(c.volumes, func(v talos.Volume) bool { return v.ID == constants.UserVolumePrefix+declared.Name() })
			c.volumes[n].Message = noDisk
		}
	}
}
