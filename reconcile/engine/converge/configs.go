package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// configState is how a machine's configs relate to the desired one.
type configState int

const (
	ConfigSame     configState = iota
	configChange               // running something else
	configUnstored             // the desired config is active but not persisted
	configStaged               // the desired config awaits a reboot
	configForeign              // a config that Ichor did not send is staged or tried
	configUnknown              // the machine could not be compared with Git
)

// CompareConfigs classifies a machine's configs. One that is both active and persistent is ordinary
// drift, whoever applied it. A staged or tried config is foreign unless Ichor recognizes its
// digest. Nothing is foreign while Ichor's own config is staged: the active one may be what an
// expired try left behind, and the next boot replaces it.
func CompareConfigs(s *clusterstate.State, name string, view core.ConfigView) configState {
	memory := s.Machines[name]
	ours := map[string]bool{view.Wanted: true, memory.ConfigDigest: true, memory.PersistentDigest: true}
	stored := view.Persistent
	if stored == "" {
		// After a boot, Talos reports no persistent config until one is applied.
		stored = view.Active
		if unrecordedTry(memory, view) {
			stored = memory.ConfigDigest
		}
	}
	if r := s.FlightOf(name).Rollout; r != nil {
		ours[r.Digest], ours[r.From] = true, true
		if tries(r, view) {
			stored = r.From
		}
	}
	switch {
	case view.Active != stored && stored != memory.StagedDigest && (!ours[view.Active] || !ours[stored]):
		return configForeign
	case view.Active == view.Wanted && view.Active == stored && core.AwaitsKeyBoot(memory):
		return configStaged
	case view.Active == view.Wanted && view.Active == stored:
		return ConfigSame
	case view.Active == view.Wanted:
		return configUnstored
	case stored == view.Wanted && view.NeedsReboot:
		return configStaged
	}
	return configChange
}

// unrecordedTry reports whether a machine without a persistent config runs the desired one, but did
// not boot with it. Only a try has that result, and one can outlive its rollout.
func unrecordedTry(memory *clusterstate.MachineState, view core.ConfigView) bool {
	booted := []string{memory.ConfigDigest, memory.PersistentDigest, memory.StagedDigest}
	return view.Active == view.Wanted && memory.ConfigDigest != "" && !slices.Contains(booted, view.Active)
}

// FollowStaged records that a machine has stored, or booted with, a config that Ichor staged.
func FollowStaged(memory *clusterstate.MachineState, view core.ConfigView) {
	if view.Active == "" || !memory.Managed {
		return
	}
	if memory.StagedDigest == cmp.Or(view.Persistent, view.Active) {
		memory.PersistentDigest = memory.StagedDigest
	}
	if view.Active == memory.PersistentDigest {
		memory.ConfigDigest = view.Active
	}
	if view.Active == memory.StagedDigest {
		memory.StagedDigest = ""
	}
}

// tries reports whether the rollout's config is active but not yet persisted.
func tries(r *clusterstate.RolloutState, view core.ConfigView) bool {
	switch r.Phase {
	case clusterstate.PhaseTry, clusterstate.PhaseTried, clusterstate.PhaseConfirm:
		return view.Active == r.Digest && view.Persistent != r.Digest
	}
	return false
}
