// Package diskkeys reads the encryption keys of a Talos config's volumes.
package diskkeys

import (
	"crypto/sha256"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// Key is one key of a volume. Two keys are equal if Talos derives them in the same way.
type Key struct {
	Slot int
	// Type is Talos's name for the kind of key.
	Type string
	// ID identifies the slot and the source of the key. It is salted with a secret, so it can be stored.
	ID string
}

// Of returns the keys of each encrypted volume, by Talos's ID. c may be nil.
func Of(c config.Provider) map[string][]Key {
	if c == nil || c.Machine() == nil {
		return nil
	}
	found := map[string][]Key{}
	add := func(id string, encryption coreconfig.EncryptionConfig) {
		if encryption == nil || encryption.Provider() == block.EncryptionProviderNone || found[id] != nil {
			return
		}
		for _, key := range encryption.Keys() {
			found[id] = append(found[id], keyOf(key, c.Machine().Security().Token()))
		}
	}
	for _, id := range append([]string{constants.StatePartitionLabel, constants.EphemeralPartitionLabel}, coreconfig.PromotableSystemVolumeNames...) {
		volume, _ := c.Volumes().ByName(id) // An absent document has the defaults.
		add(id, volume.Encryption())
		add(id, c.Machine().SystemDiskEncryption().Get(id))
	}
	for _, volume := range c.UserVolumeConfigs() {
		add(constants.UserVolumePrefix+volume.Name(), volume.Encryption())
	}
	for _, volume := range c.RawVolumeConfigs() {
		add(constants.RawVolumePrefix+volume.Name(), volume.Encryption())
	}
	for _, volume := range c.SwapVolumeConfigs() {
		add(constants.SwapVolumePrefix+volume.Name(), volume.Encryption())
	}
	return found
}

func keyOf(key coreconfig.EncryptionKey, salt string) Key {
	kind, source := block.EncryptionKeyNodeID, ""
	switch {
	case key.Static() != nil:
		kind, source = block.EncryptionKeyStatic, string(key.Static().Key())
	case key.KMS() != nil:
		kind, source = block.EncryptionKeyKMS, key.KMS().Endpoint()
	case key.TPM() != nil:
		kind = block.EncryptionKeyTPM
	}
	digest := sha256.Sum256(fmt.Append(nil, salt, kind, key.LockToSTATE(), source))
	return Key{Slot: key.Slot(), Type: kind.String(), ID: fmt.Sprintf("%d:%x", key.Slot(), digest[:6])}
}
