package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"ichor.maesh.dev/internal/diskkeys"
	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// A key in the config is not yet a key on the disk: Talos records a failed enrollment, and carries on.

const stateVolume = constants.StatePartitionLabel

// KeySet identifies the encryption keys of a config. Each field has key IDs, separated by spaces.
type KeySet struct{ State, Others string }

// KeysOf returns the keys of a config.
func KeysOf(c config.Provider) KeySet {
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
	return KeySet{strings.Join(state, " "), strings.Join(others, " ")}
}

// KeyView compares the encryption keys of the active and the desired config.
type KeyView struct {
	Active, Wanted KeySet
	// Change is set if they differ for a volume that both configs encrypt.
	Change bool
}

// ChangesKeys reports whether two configs have different keys for a volume that both encrypt.
func ChangesKeys(active, desired config.Provider) bool {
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

// FollowKeys returns a machine's record of its keys, updated from an observation. It returns nil
// until a change of them is pending.
func FollowKeys(was *statefile.DiskKeys, seen Seen) *statefile.DiskKeys {
	view, active := seen.Config, seen.Config.Keys.Active
	switch {
	case view.Active == "" || view.Wanted == "" || seen.BootID == "" || was == nil && !view.Keys.Change:
		return was
	case was == nil:
		return &statefile.DiskKeys{State: active.State, Others: active.Others, Boot: seen.BootID}
	}
	k := *was
	if k.Boot != seen.BootID || k.Opened == "" && k.State != active.State {
		k.Opened = k.State
	}
	k.Unverified = k.Unverified || k.State != active.State || k.Others != active.Others
	k.State, k.Others, k.Boot = active.State, active.Others, seen.BootID
	shown := RunsReady(seen) && (seen.Keys != nil || active == KeySet{}) && KeyFailures(seen) == nil
	if !late(&k) && (shown || view.Forecast) {
		k.Unverified = false
	}
	return &k
}

func late(k *statefile.DiskKeys) bool {
	return k != nil && k.Opened != "" && k.State != "" && k.Opened != k.State
}

// AwaitsKeyBoot reports whether a machine must boot once more to put its active keys on STATE.
func AwaitsKeyBoot(memory *statefile.MachineState) bool { return late(memory.Keys) }

// KeyFailures describes the slots that Talos could not bring in line with the active config.
func KeyFailures(seen Seen) (failures []string) {
	if len(seen.Keys) == 0 || seen.Config.Forecast {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(seen.Keys)) {
		opened := seen.Keys[id]
		for _, slot := range slices.Sorted(maps.Keys(opened.Failures)) {
			failures = append(failures, fmt.Sprintf("the encryption keys of %s are not as configured (%s)", id, opened.Failures[slot]))
		}
	}
	return failures
}

// keyProblems makes a machine unhealthy if a change of its keys has failed. Other failures, as when
// a KMS was down during a boot, only set a condition.
func keyProblems(in *Input, name string, seen Seen) (problems health.Problems) {
	failures := KeyFailures(seen)
	if failures == nil {
		return nil
	}
	if k := FollowKeys(in.Record(name).Keys, seen); k == nil || !k.Unverified || late(k) {
		return nil
	}
	for _, failure := range failures {
		problems = append(problems, health.Problem{Component: volumePrefix + "keys", Message: failure})
	}
	return problems
}

// LocksOut returns why the desired config could leave a volume without a key that opens it, or "".
func LocksOut(name string, record *statefile.DiskKeys, o talos.Observation, desired config.Provider) string {
	active, wanted := diskkeys.Of(o.Active), diskkeys.Of(desired)
	for _, id := range slices.Sorted(maps.Keys(active)) {
		kept := keptKeys(active[id], wanted[id])
		opened, open := o.Keys[id]
		switch {
		case len(kept) == 0 || len(kept) == len(active[id]): // The transition table covers the loss of every key.
			continue
		case o.Keys == nil:
			return fmt.Sprintf("a key of %s is removed, and the machine has not shown which keys open it", id)
		case !open:
			continue // The change may be what opens it.
		}
		why := ""
		if !slices.ContainsFunc(kept, func(key diskkeys.Key) bool {
			why = cmp.Or(opened.Failures[key.Slot], opened.Failures[talos.UnknownSlot])
			if why == "" && (opened.Types != nil && !slices.Contains(opened.Types, key.Type) || id == stateVolume && !triedOnState(key, opened, record)) {
				why = fmt.Sprintf("slot %d is proven only by another boot; to keep the commit, run 'ichor node reboot %s'", key.Slot, name)
			}
			return why == ""
		}) {
			return fmt.Sprintf("a key of %s is removed, but no remaining key is on the disk (%s)", id, why)
		}
	}
	return ""
}

// triedOnState reports whether Talos had an active key when it opened STATE. Without a record of the
// previous boot, its status tells only the slot that it used and the kinds of key.
func triedOnState(key diskkeys.Key, opened talos.OpenedVolume, record *statefile.DiskKeys) bool {
	if record != nil && record.Opened != "" {
		return slices.Contains(strings.Fields(record.Opened), key.ID)
	}
	// Only a KMS key can fail to enroll after another of its kind has succeeded.
	return key.Slot == opened.Slot || key.Type != block.EncryptionKeyKMS.String()
}
