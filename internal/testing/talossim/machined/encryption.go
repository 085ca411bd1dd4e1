package machined

import (
	"context"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// wantsEncryption reports whether the active config encrypts a system volume.
func (v *volumes) wantsEncryption(label string) bool {
	p := v.m.conf.current()
	if p == nil || p.Machine() == nil || v.m.cfg.Container {
		return false
	}
	volume, _ := p.Volumes().ByName(label) // an absent document has the defaults
	encryption := volume.Encryption()
	if encryption == nil {
		encryption = p.Machine().SystemDiskEncryption().Get(label)
	}
	return encryption != nil && encryption.Provider() != block.EncryptionProviderNone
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
	})
	if err != nil {
		return err
	}
	return store.provision(label)
}

// awaitEncryption blocks the boot while the config disagrees with the encryption of an existing
// system volume: Talos cannot open such a volume.
func (v *volumes) awaitEncryption(ctx context.Context) error {
	opens := func(label string) bool {
		return !v.m.cfg.Store.Has(label) || v.encrypted(label) == v.wantsEncryption(label)
	}
	v.m.pace.ask(ctx, time.Second, func() bool { return opens(stateLabel) && opens(ephemeralLabel) })
	return context.Cause(ctx)
}
