package machined

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// wantsEncryption reports whether the active config encrypts a system volume.
func (v *volumes) wantsEncryption(label string) bool { return len(v.keys(label)) > 0 }

// diskKey is a key of a config, or a slot of a LUKS header.
type diskKey struct {
	Slot   int    `json:"slot"`
	Type   string `json:"type"`
	Digest string `json:"digest"`
	// Dead is set for a KMS whose endpoint contains "dead-kms". It can neither open nor be enrolled.
	Dead bool `json:"dead,omitempty"`
}

// openedVolume is the result of opening a volume in this boot.
type openedVolume struct {
	slot            int
	types, failures []string
}

// keys returns the keys that the active config has for a system volume.
func (v *volumes) keys(label string) (keys []diskKey) {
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
		found, source := diskKey{Slot: key.Slot(), Type: "nodeID"}, ""
		switch {
		case key.Static() != nil:
			found.Type, source = "static", string(key.Static().Key())
		case key.KMS() != nil:
			found.Type, source, found.Dead = "kms", key.KMS().Endpoint(), strings.Contains(key.KMS().Endpoint(), "dead-kms")
		case key.TPM() != nil:
			found.Type = "tpm"
		}
		found.Digest = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, key.LockToSTATE(), source)))
		keys = append(keys, found)
	}
	return keys
}

// enroll replaces the keys of a volume. A failure is only recorded (internal/pkg/encryption/encryption.go).
func (v *volumes) enroll(d *diskState, label string, keys []diskKey, slot int) {
	if d.Keys == nil {
		d.Keys = map[string][]diskKey{}
	}
	opened := openedVolume{slot: slot}
	d.Keys[label] = nil
	for _, key := range keys {
		if opened.types = append(opened.types, key.Type); key.Dead {
			opened.failures = append(opened.failures, fmt.Sprintf("error adding key slot %d *keys.KMSKeyHandler: connection refused", key.Slot))
		} else {
			d.Keys[label] = append(d.Keys[label], key)
		}
	}
	v.opened.Store(label, opened)
}

// open opens a volume with the first key that fits, and then synchronizes the others.
func (v *volumes) open(label string, keys []diskKey) (opens bool, err error) {
	enrolled := v.m.cfg.Store.disks().Keys[label]
	first := slices.IndexFunc(keys, func(key diskKey) bool { return slices.Contains(enrolled, key) })
	if first < 0 {
		return false, nil
	}
	return true, v.m.cfg.Store.changeDisks(func(d *diskState) { v.enroll(d, label, keys, keys[first].Slot) })
}

// openState blocks the boot, before the API has a config, unless a key in META opens STATE.
func (v *volumes) openState(ctx context.Context) error {
	if !v.encrypted(stateLabel) {
		return nil
	}
	opens, err := v.open(stateLabel, v.m.cfg.Store.disks().MetaKeys)
	if !opens {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	return err
}

// saveMeta copies the active config's keys of STATE to META (controllers/block/volume_config.go).
func (v *volumes) saveMeta() {
	if keys := v.keys(stateLabel); !slices.Equal(keys, v.m.cfg.Store.disks().MetaKeys) {
		if err := v.m.cfg.Store.changeDisks(func(d *diskState) { d.MetaKeys = keys }); err != nil {
			v.m.log.Error("writing META", "err", err)
		}
	}
}

// describeKeys completes the status of an encrypted volume.
func (v *volumes) describeKeys(label string, spec *block.VolumeStatusSpec) {
	spec.EncryptionProvider = block.EncryptionProviderLUKS2
	if found, is := v.opened.Load(label); is {
		opened := found.(openedVolume)
		spec.EncryptionSlot, spec.EncryptionFailedSyncs = &opened.slot, opened.failures
		spec.ConfiguredEncryptionKeys = slices.Compact(slices.Sorted(slices.Values(opened.types)))
	}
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
		if keys := v.keys(label); keys != nil {
			d.Encrypted = append(d.Encrypted, label)
			v.enroll(d, label, keys, keys[0].Slot)
		}
	})
	if err != nil {
		return err
	}
	return store.provision(label)
}

// awaitEncryption blocks the boot while the config disagrees with the encryption of an existing
// system volume, or has none of EPHEMERAL's keys.
func (v *volumes) awaitEncryption(ctx context.Context) (err error) {
	agrees := func(label string) bool {
		return !v.m.cfg.Store.Has(label) || v.encrypted(label) == v.wantsEncryption(label)
	}
	v.m.pace.ask(ctx, time.Second, func() bool {
		opens := agrees(stateLabel) && agrees(ephemeralLabel)
		if opens && v.m.cfg.Store.Has(ephemeralLabel) && v.encrypted(ephemeralLabel) {
			opens, err = v.open(ephemeralLabel, v.keys(ephemeralLabel))
		}
		return opens
	})
	return cmp.Or(context.Cause(ctx), err)
}
