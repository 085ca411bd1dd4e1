package steps

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// BeingChanged reports whether work advances on a machine.
func BeingChanged(s *clusterstate.State, name string) bool {
	if op := core.LockOwner(s); op != nil && op.Target == name {
		return true
	}
	f := s.FlightOf(name)
	if f.Node != nil && f.Node.Stopped == diag.None {
		return true
	}
	if f.Component != nil && f.Component.Stopped == diag.None {
		return true
	}
	return f.Intent != nil || f.Rollback != nil || core.Advances(f.Rollout)
}

// ChangesMachine reports whether a call gives a machine another config or version, or drains it for that.
func ChangesMachine(d *Decision, a core.Action) bool {
	switch a.Kind {
	case core.ActTry, core.ActInstall, core.ActLegacyUpgrade:
		return true
	case core.ActSetImage:
		return a.Component != render.Talos
	case core.ActCordon, core.ActReboot:
		return rebootChanges(d, a.Machine)
	case core.ActEvict:
		return a.LastRound == nil && rebootChanges(d, a.Machine)
	}
	return false
}

// rebootChanges reports whether a machine goes down in order to boot another image or config.
func rebootChanges(d *Decision, name string) bool {
	if d.Next.FlightOf(name).Node != nil {
		return true
	}
	if op := core.LockOwner(d.Next); op != nil && op.Action != schema.ActionReboot {
		return false
	}
	return HasStaged(d.In.Seen[name])
}

// HasStaged reports whether a machine would boot with a config other than its active one.
func HasStaged(seen core.Seen) bool {
	return seen.Config.Persistent != "" && seen.Config.Persistent != seen.Config.Active
}

// Comparison is a decision's latest comparison of the workloads. It saves repeating that for each machine.
type Comparison struct {
	// Answered is false if the decision must be repeated once the workloads are read.
	Answered bool
	// Changing are the machines that it left out, because work advanced on them.
	Changing []string
}
