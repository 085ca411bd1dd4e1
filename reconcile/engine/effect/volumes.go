package effect

import (
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/render"
)

type volume struct {
	provisioning block.ProvisioningSpec
	filesystem   block.FilesystemSpec
	encryption   block.EncryptionSpec
}

// volumes returns the provisioned volumes by Talos's ID. EPHEMERAL exists without a document.
func volumes(c config.Provider) map[string]volume {
	found := map[string]volume{constants.EphemeralPartitionLabel: {}}
	for _, document := range c.Documents() {
		switch d := document.(type) {
		case *block.VolumeConfigV1Alpha1:
			found[d.Name()] = volume{provisioning: d.ProvisioningSpec, encryption: d.EncryptionSpec}
		case *block.UserVolumeConfigV1Alpha1:
			found[constants.UserVolumePrefix+d.Name()] = volume{d.ProvisioningSpec, d.FilesystemSpec, d.EncryptionSpec}
		case *block.RawVolumeConfigV1Alpha1:
			found[constants.RawVolumePrefix+d.Name()] = volume{provisioning: d.ProvisioningSpec, encryption: d.EncryptionSpec}
		case *block.SwapVolumeConfigV1Alpha1:
			found[constants.SwapVolumePrefix+d.Name()] = volume{provisioning: d.ProvisioningSpec, encryption: d.EncryptionSpec}
		}
	}
	return found
}

// BreaksBoot returns why the machine would fail its next boot with the desired config, or "".
// Talos leaves a mounted volume alone when its encryption changes, and then cannot open it.
func BreaksBoot(active, desired config.Provider, on render.Installation) string {
	type systemVolume struct {
		name      string
		encrypted fact.Fact
	}
	systems := []systemVolume{
		{constants.StatePartitionLabel, on.StateEncrypted},
		{constants.EphemeralPartitionLabel, on.EphemeralEncrypted},
	}
	for name := range strings.FieldsSeq(strings.ReplaceAll(on.Dedicated, ",", "")) {
		systems = append(systems, systemVolume{name: name})
	}
	for _, system := range systems {
		is := system.encrypted == fact.Yes || system.encrypted == fact.Unknown && encrypts(active, system.name)
		if encrypts(desired, system.name) != is {
			return fmt.Sprintf("encryption of the installed %s volume cannot be turned on or off without reinstalling the machine, and the next boot would fail", system.name)
		}
	}
	return ""
}

func encrypts(c config.Provider, name string) bool {
	return !volumes(c)[name].encryption.IsZero() || c.Machine() != nil && c.Machine().SystemDiskEncryption().Get(name) != nil
}

// volumeSources returns what each existing or external volume mounts.
func volumeSources(c config.Provider) values {
	found := values{}
	for _, v := range c.ExistingVolumeConfigs() {
		found[constants.ExistingVolumePrefix+v.Name()] = v.VolumeDiscovery().VolumeSelector()
	}
	for _, v := range c.ExternalVolumeConfigs() {
		if share, isShare := v.Mount().Virtiofs().Get(); isShare {
			found[constants.ExternalVolumePrefix+v.Name()] = share.Source()
		}
		if export, isExport := v.Mount().NFS().Get(); isExport {
			parameters, _ := export.Parameters() // Validation reports the error.
			found[constants.ExternalVolumePrefix+v.Name()] = []any{export.Source(), parameters}
		}
	}
	return found
}

// layouts returns the settings that Talos reads only when it creates a logical volume or an array.
func layouts(c config.Provider) values {
	found := values{}
	for _, v := range c.LVMLogicalVolumeConfigs() {
		found["logical volume "+v.Name()] = []any{v.VolumeGroup(), v.Type(), v.Mirrors(), v.Stripes()}
	}
	for _, array := range c.RAIDArrayConfigs() {
		found["array "+array.Name()] = []any{array.RAIDLevel(), array.RAIDMetadata()}
	}
	return found
}

func logicalVolumeSizes(c config.Provider) values {
	found := values{}
	for _, v := range c.LVMLogicalVolumeConfigs() {
		found[v.Name()] = []any{v.MaxSizeBytes(), v.MaxSizePercentVG()}
	}
	return found
}

// shrinksLogicalVolume compares only sizes in the same unit, because the group's size is not known.
func shrinksLogicalVolume(active, desired config.Provider, _ string) bool {
	for _, before := range active.LVMLogicalVolumeConfigs() {
		for _, after := range desired.LVMLogicalVolumeConfigs() {
			fewerBytes := 0 < after.MaxSizeBytes() && after.MaxSizeBytes() < before.MaxSizeBytes()
			smallerShare := 0 < after.MaxSizePercentVG() && after.MaxSizePercentVG() < before.MaxSizePercentVG()
			if before.Name() == after.Name() && (fewerBytes || smallerShare) {
				return true
			}
		}
	}
	return false
}
