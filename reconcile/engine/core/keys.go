package core

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
)

// A key in the config is not yet a key on the disk: Talos records a failed enrollment, and carries on.

// KeySet identifies the encryption keys of a config. Each field has key IDs, separated by spaces.
type KeySet struct{ State, Others string }

// KeyView compares the encryption keys of the active and the desired config.
type KeyView struct {
	Active, Wanted KeySet
	// Change is set if they differ for a volume that both configs encrypt.
	Change bool
}

// FollowKeys returns a machine's record of its keys, updated from an observation. It returns nil
// until a change of them is pending.
func FollowKeys(was *clusterstate.DiskKeys, seen Seen) *clusterstate.DiskKeys {
	view, active := seen.Config, seen.Config.Keys.Active
	switch {
	case view.Active == "" || view.Wanted == "" || seen.BootID == "":
		return was
	case was == nil && !view.Keys.Change:
		return nil
	case was == nil:
		return &clusterstate.DiskKeys{State: active.State, Others: active.Others, Boot: seen.BootID}
	}
	k := *was
	if k.Boot != seen.BootID || k.Opened == "" && k.State != active.State {
		k.Opened = k.State
	}
	k.Unverified = k.Unverified || k.State != active.State || k.Others != active.Others
	k.State = active.State
	k.Others = active.Others
	k.Boot = seen.BootID
	shown := RunsReady(seen) && (seen.Keys != nil || active == KeySet{}) && KeyFailures(seen) == nil
	if !late(&k) && (shown || view.Forecast) {
		k.Unverified = false
	}
	return &k
}

func late(k *clusterstate.DiskKeys) bool {
	return k != nil && k.Opened != "" && k.State != "" && k.Opened != k.State
}

// AwaitsKeyBoot reports whether a machine must boot once more to put its active keys on STATE.
func AwaitsKeyBoot(memory *clusterstate.MachineState) bool { return late(memory.Keys) }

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
