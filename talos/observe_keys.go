package talos

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/talos/machineconfig/diskkeys"
)

// OpenedVolume is what Talos reports about the keys of an encrypted volume. It synchronizes them
// with the config once per boot, when it opens the volume.
type OpenedVolume struct {
	// Slot is the slot whose key opened the volume, or -1 if Talos does not say.
	Slot int
	// Types are the kinds of key that Talos was given, such as static or kms.
	Types []string
	// Failures has Talos's error for each slot that it could not add, update or remove.
	Failures map[int]string
}

var failedSlot = regexp.MustCompile(`key slot (\d+)`)

// openedVolume returns nil unless the status is that of an open, encrypted volume.
func (s *Session) openedVolume(status *block.VolumeStatusSpec) *OpenedVolume {
	if status == nil || status.EncryptionProvider == block.EncryptionProviderNone {
		return nil
	}
	opened := &OpenedVolume{Slot: -1, Failures: map[int]string{}}
	if status.EncryptionSlot != nil {
		opened.Slot = *status.EncryptionSlot
	}
	for _, kind := range status.ConfiguredEncryptionKeys {
		opened.Types = append(opened.Types, s.fact(kind))
	}
	for _, failure := range status.EncryptionFailedSyncs {
		slot := UnknownSlot
		if match := failedSlot.FindStringSubmatch(failure); match != nil {
			slot, _ = strconv.Atoi(match[1]) // The pattern admits only digits.
		}
		opened.Failures[slot] = sane(s.scrubber, failure)
	}
	return opened
}

// UnknownSlot is the key in [OpenedVolume.Failures] of an error that names no slot.
const UnknownSlot = -1

// keys reads the encrypted volumes of the active config. An open one is read once per connection.
func (l *look) keys(ctx context.Context) {
	ids := slices.Sorted(maps.Keys(diskkeys.Of(l.observation.Active)))
	if ids == nil {
		return
	}
	kept := l.cache()
	l.read(ctx, "reading its encryption keys", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		found := map[string]OpenedVolume{}
		for _, id := range ids {
			if known, is := kept.opened.Load(id); is {
				found[id] = known.(OpenedVolume)
				continue
			}
			status, err := l.session.volume(ctx, id)
			if err != nil {
				return nil, err
			}
			if opened := l.session.openedVolume(status); opened != nil {
				found[id] = *opened
				kept.opened.Store(id, *opened)
			}
		}
		return func(o *Observation) { o.Keys = found }, nil
	})
}
