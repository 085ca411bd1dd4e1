package machined

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// wantsEncryption reports whether the active config encrypts a system volume.
func (v *volumes) wantsEncryption(label string) bool { return len(v.keys(label)) > 0 }

// keys returns a digest of each slot and key that the active config has for a system volume.
func (v *volumes) keys(label string) (keys []string) {
	p := v.m.conf.current()
	if p == nil || p.Machine() == nil || v.m.cfg.Container {
		return nil
	}
	volume, _ := p.Volumes().ByName(label) // an absent document has the defaults
	encryption := volume.Encryption()
	if encryption == nil {
		encryption = p.Machine().SystemDiskEncryption().Get(label)
	}
	if encryption == nil || encryption.Provider() == block.EncryptionProviderNone {
		return nil
	}
	for _, key := range encryption.Keys() {
		source := fmt.Sprint(key.Slot(), key.LockToSTATE(), key.NodeID() != nil, key.TPM() != nil, key.KMS() != nil)
		if key.Static() != nil {
			source += string(key.Static().Key())
		}
		keys = append(keys, fmt.Sprintf("%x", sha256.Sum256([]byte(source))))
	}
	return keys
}

// enroll replaces the keys of a volume with those of the active config.
func (v *volumes) enroll(d *diskState, label string) {
	if d.Keys == nil {
		d.Keys = map[string][]string{}
	}
	d.Keys[label] = v.keys(label)
}

// encrypted reports whether a system volume was provisioned with encryption.
func (v *volumes) encrypted(label string) bool {
	return slices.Contains(v.m.cfg.Store.disks().Encrypted, label)
}

// provision creates a missing system volume. Its encryption is then fixed until it is wiped.
func (v *volumes) provision(label string) error {
	store := v.m.cfg.Store
	if store.Has(label) {
		return nil
	}
	size := v.m.newEphemeralSize(v.m.conf.current())
	err := store.changeDisks(func(d *diskState) {
		if label == ephemeralLabel {
			d.EphemeralSize = size
		}
		d.Encrypted = slices.DeleteFunc(d.Encrypted, func(l string) bool { return l == label })
		if v.wantsEncryption(label) {
			d.Encrypted = append(d.Encrypted, label)
		}
		v.enroll(d, label)
	})
	if err != nil {
		return err
	}
	return store.provision(label)
}

// awaitEncryption blocks the boot while the config disagrees with the encryption of an existing
// system volume, or has none of its keys. Talos synchronizes the keys only after it has opened the
// volume (internal/pkg/encryption/encryption.go).
func (v *volumes) awaitEncryption(ctx context.Context) error {
	opens := func(label string) bool {
		if !v.m.cfg.Store.Has(label) || !v.encrypted(label) && !v.wantsEncryption(label) {
			return true
		}
		enrolled := v.m.cfg.Store.disks().Keys[label]
		return slices.ContainsFunc(v.keys(label), func(key string) bool { return slices.Contains(enrolled, key) })
	}
	v.m.pace.ask(ctx, time.Second, func() bool { return opens(stateLabel) && opens(ephemeralLabel) })
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return v.m.cfg.Store.changeDisks(func(d *diskState) {
		v.enroll(d, stateLabel)
		v.enroll(d, ephemeralLabel)
	})
}
