package core

import (
	"cmp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/diskkeys"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// VolumeBlocksBoot returns why a machine that runs pods would run none after booting a Talos version,
// or diag.None.
func VolumeBlocksBoot(seen Seen, version string) diag.Message {
	kubelet, _ := talos.ServiceNamed(seen.Services, health.Kubelet)
	if kubelet.State != "Running" || !talosrelease.WaitsForTPMVolumes(version) {
		return diag.None
	}
	for _, volume := range seen.Volumes {
		if volume.Ready || volume.Phase == block.VolumePhaseMissing.String() {
			continue
		}
		keys := diskkeys.Of(cmp.Or(seen.Persistent, seen.Active))[volume.ID]
		if slices.ContainsFunc(keys, func(key diskkeys.Key) bool { return key.Type == block.EncryptionKeyTPM.String() }) {
			return diag.Newf("%s and has a TPM key, so Talos %s would start no container after a boot", DescribeVolume(volume), version).
				With(remedy.Do("repair its disk"), remedy.Edit("remove the volume from the machine's patches"))
		}
	}
	return diag.None
}
