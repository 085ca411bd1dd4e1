package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/talos"
)

// DeadKMS is the endpoint of a KMS that refuses connections.
const DeadKMS = "https://" + deadKMSHost + ":4050"

const deadKMSHost = "dead-kms.example.com"

// encryptedVolume is the LUKS header of a system volume, and what Talos noted when it opened it.
type encryptedVolume struct {
	slots  map[int]string
	opened talos.OpenedVolume
}

// keys returns the kind and source of each key that a config has for a system volume, by slot.
func (c *Config) keys(label string) map[int]string {
	if c == nil || c.Provider == nil || c.Provider.Machine() == nil {
		return nil
	}
	document, _ := c.Provider.Volumes().ByName(label)
	encryption := document.Encryption()
	if encryption == nil {
		if encryption = c.Provider.Machine().SystemDiskEncryption().Get(label); encryption == nil {
			return nil
		}
	}
	keys := map[int]string{}
	for _, key := range encryption.Keys() {
		switch keys[key.Slot()] = "nodeID"; {
		case key.Static() != nil:
			keys[key.Slot()] = "static " + string(key.Static().Key())
		case key.KMS() != nil:
			keys[key.Slot()] = "kms " + key.KMS().Endpoint()
		case key.TPM() != nil:
			keys[key.Slot()] = "tpm"
		}
	}
	return keys
}

// openVolumes opens the encrypted system volumes at a boot, and reports whether STATE opens. Talos
// takes the keys of STATE from META, which follows the config that was active before the boot.
func (m *Machine) openVolumes(before *Config) bool {
	if m.Persistent == nil {
		m.encrypted = nil
		return true
	}
	if before == nil {
		before = m.Persistent
	}
	m.open("EPHEMERAL", m.Persistent.keys("EPHEMERAL"))
	return m.open("STATE", before.keys("STATE"))
}

// open opens a volume with the first key that fits, and then synchronizes the other slots.
func (m *Machine) open(label string, keys map[int]string) bool {
	if len(keys) == 0 {
		return true
	}
	if m.encrypted[label] == nil {
		if m.encrypted == nil {
			m.encrypted = map[string]*encryptedVolume{}
		}
		m.encrypted[label] = &encryptedVolume{slots: maps.Clone(keys)}
	}
	v, order := m.encrypted[label], slices.Sorted(maps.Keys(keys))
	works := func(slot int) bool { return !strings.HasSuffix(keys[slot], DeadKMS) }
	first := slices.IndexFunc(order, func(slot int) bool { return works(slot) && v.slots[slot] == keys[slot] })
	if first < 0 {
		return false
	}
	v.slots, v.opened = map[int]string{}, talos.OpenedVolume{Slot: order[first], Failures: map[int]string{}}
	for _, slot := range order {
		kind, _, _ := strings.Cut(keys[slot], " ")
		if v.opened.Types = append(v.opened.Types, kind); works(slot) {
			v.slots[slot] = keys[slot]
		} else {
			v.opened.Failures[slot] = fmt.Sprintf("error adding key slot %d *keys.KMSKeyHandler: connection refused", slot)
		}
	}
	return true
}

// KeySlots returns the slots of a system volume that hold a key.
func (m *Machine) KeySlots(label string) []int {
	if m.encrypted[label] == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(m.encrypted[label].slots))
}

func (m *Machine) observeKeys() (found map[string]talos.OpenedVolume) {
	for label, v := range m.encrypted {
		if found == nil {
			found = map[string]talos.OpenedVolume{}
		}
		found[label] = v.opened
	}
	return found
}
