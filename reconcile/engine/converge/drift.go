package converge

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// TrackDrift marks a machine as drifted from the first sight of a config that Ichor neither sent
// nor adopted, until the machine has the config in Git again. It must run before the boot ID is recorded.
func TrackDrift(d *steps.Decision, name string, seen core.Seen) {
	s, memory, view := d.Next, d.Next.Machines[name], seen.Config
	if !memory.Managed || memory.Removed || view.Active == "" || view.Wanted == "" {
		return
	}
	if !core.Marked(d.In, memory, view.Owner) { // Another Ichor has changed it, and nothing undoes that.
		endDrift(memory)
		return
	}
	own := []string{memory.ConfigDigest, memory.PersistentDigest, memory.StagedDigest}
	f := s.FlightOf(name)
	changing := f.Intent != nil || f.Component != nil || s.Rotation != nil || core.Restoring(s) != nil
	if r := f.Rollout; r != nil {
		own, changing = append(own, r.Digest, r.From), changing || r.Stopped == diag.None
	}
	if b := f.Rollback; b != nil {
		own = append(own, b.Digest, b.To)
	}
	// A config that is not stored can be one of Ichor's tries that has outlived its rollout.
	stored := view.Persistent == view.Active || view.Persistent == "" && seen.BootID != memory.BootID
	if !changing && stored && view.Active == view.Wanted {
		memory.ConfigDigest = view.Active // Whoever applied it, the next commit must not find it foreign.
	}
	switch state := CompareConfigs(s, name, view); {
	case changing:
	case state == ConfigSame:
		endDrift(memory)
	case view.Active == memory.ConfigDigest && memory.StagedDigest == "":
		endDrift(memory) // Someone else has undone it.
	case state == configChange && stored && view.Fields != "" && !slices.Contains(own, view.Active):
		memory.Drifted = true
		core.RaiseConditionAbout(d.In, memory, core.ConditionDrifted, view.Fields,
			diag.Newf("its config was changed outside Ichor, and differs from Git in %s", view.Fields))
	}
}

func endDrift(memory *clusterstate.MachineState) {
	memory.Drifted = false
	memory.Conditions.Drop(core.ConditionDrifted)
}
