package compare

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/diskkeys"
)

const stateVolume = constants.StatePartitionLabel

// keysOf returns the keys of a config.
func keysOf(c config.Provider) core.KeySet {
	var state, others []string
	for id, keys := range diskkeys.Of(c) {
		for _, key := range keys {
			if id == stateVolume {
				state = append(state, key.ID)
			} else {
				others = append(others, id+"/"+key.ID)
			}
		}
	}
	slices.Sort(state)
	slices.Sort(others)
	return core.KeySet{State: strings.Join(state, " "), Others: strings.Join(others, " ")}
}

// changesKeys reports whether two configs have different keys for a volume that both encrypt.
func changesKeys(active, desired config.Provider) bool {
	wanted := diskkeys.Of(desired)
	for id, keys := range diskkeys.Of(active) {
		if kept := len(keptKeys(keys, wanted[id])); wanted[id] != nil && (kept != len(keys) || kept != len(wanted[id])) {
			return true
		}
	}
	return false
}

func keptKeys(active, desired []diskkeys.Key) []diskkeys.Key {
	return slices.DeleteFunc(slices.Clone(active), func(key diskkeys.Key) bool { return !slices.Contains(desired, key) })
}

// locksOut returns why the desired config could leave a volume without a key that opens it, or diag.None.
func locksOut(name string, record *clusterstate.DiskKeys, o talos.Observation, desired config.Provider) diag.Message {
	active, wanted := diskkeys.Of(o.Active), diskkeys.Of(desired)
	for _, id := range slices.Sorted(maps.Keys(active)) {
		kept := keptKeys(active[id], wanted[id])
		opened, open := o.Keys[id]
		switch {
		case len(kept) == 0 || len(kept) == len(active[id]): // The transition table covers the loss of every key.
			continue
		case o.Keys == nil:
			return diag.Newf("a key of %s is removed, and the machine has not shown which keys open it", id)
		case !open:
			continue // The change may be what opens it.
		}
		why := diag.None
		if !slices.ContainsFunc(kept, func(key diskkeys.Key) bool {
			why = diag.New(cmp.Or(opened.Failures[key.Slot], opened.Failures[talos.UnknownSlot]))
			newType := opened.Types != nil && !slices.Contains(opened.Types, key.Type)
			untried := id == stateVolume && !triedOnState(key, opened, record)
			if why == diag.None && (newType || untried) {
				why = diag.Newf("slot %d is proven only by another boot", key.Slot).
					With(remedy.Run("ichor node reboot %s", name).When("to keep the commit"))
			}
			return why == diag.None
		}) {
			return diag.Newf("a key of %s is removed, but no remaining key is on the disk (%s)", id, why)
		}
	}
	return diag.None
}

// triedOnState reports whether Talos had an active key when it opened STATE. Without a record of the
// previous boot, its status tells only the slot that it used and the kinds of key.
func triedOnState(key diskkeys.Key, opened talos.OpenedVolume, record *clusterstate.DiskKeys) bool {
	if record != nil && record.Opened != "" {
		return slices.Contains(strings.Fields(record.Opened), key.ID)
	}
	// Only a KMS key can fail to enroll after another of its kind has succeeded.
	return key.Slot == opened.Slot || key.Type != block.EncryptionKeyKMS.String()
}
