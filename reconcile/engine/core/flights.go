package core

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A flight is the work on one machine, and a wave is the flights of one kind of work.

// Rollouts returns the flights of config changes and rollbacks.
func Rollouts(s *clusterstate.State) (wave []clusterstate.Flight) {
	for _, f := range s.Flights {
		f.Node = nil
		f.Component = nil
		if f.ChangesConfig() {
			wave = append(wave, f)
		}
	}
	return wave
}

// Upgrades returns the flights of Talos and Kubernetes upgrades.
func Upgrades(s *clusterstate.State) (wave []clusterstate.Flight) {
	for _, f := range s.Flights {
		f.Rollout = nil
		f.Rollback = nil
		if f.Upgrades() {
			wave = append(wave, f)
		}
	}
	return wave
}

// RollingBack reports whether any machine is being rolled back.
func RollingBack(s *clusterstate.State) bool {
	return slices.ContainsFunc(s.Flights, func(f clusterstate.Flight) bool { return f.Rollback != nil })
}

// Advances reports whether the rollout on a machine is not stopped, and awaits neither a retry nor a recovery.
func Advances(r *clusterstate.RolloutState) bool {
	return r != nil && r.Stopped == diag.None && r.Phase != clusterstate.PhaseAgain && r.Phase != clusterstate.PhaseLater && r.Phase != clusterstate.PhaseRecover
}

// FindRollout returns the rollout on the first machine that matches, or nil.
func FindRollout(s *clusterstate.State, match func(*clusterstate.RolloutState) bool) *clusterstate.RolloutState {
	for _, f := range s.Flights {
		if f.Rollout != nil && match(f.Rollout) {
			return f.Rollout
		}
	}
	return nil
}

// AnyRollout returns the rollout on any machine, or nil.
func AnyRollout(s *clusterstate.State) *clusterstate.RolloutState {
	return FindRollout(s, func(*clusterstate.RolloutState) bool { return true })
}

// WaveWaits reports whether a call to a worker of the wave is pending.
func WaveWaits(s *clusterstate.State) bool {
	return slices.ContainsFunc(s.Flights, func(f clusterstate.Flight) bool { return f.Intent != nil && f.Intent.InWave })
}

// Stopped returns the status of a flight that waits for an operator, or the zero Verdict.
func Stopped(f clusterstate.Flight) Verdict {
	switch {
	case f.Node != nil && f.Node.Stopped != diag.None:
		return Verdict{Reason: string(f.Node.Failure), Message: f.Node.Stopped}
	case f.Component != nil && f.Component.Stopped != diag.None:
		return Verdict{Reason: "UpgradeStopped", Message: f.Component.Stopped}
	case f.Rollout != nil && f.Rollout.Stopped != diag.None:
		return Verdict{Reason: "RolloutStopped", Message: f.Rollout.Stopped}
	}
	return Verdict{}
}

// Failed reports whether a flight has stopped, is rolled back, or has had a failed attempt.
func Failed(f clusterstate.Flight) bool {
	if !Stopped(f).None() || f.Rollback != nil {
		return true
	}
	if f.Rollout != nil && f.Rollout.Failures > 0 {
		return true
	}
	if f.Node != nil && f.Node.Failures > 0 {
		return true
	}
	return f.Component != nil && f.Component.Failures > 0
}

// DrainFailed reports whether a rollout, which may be nil, waits to repeat a drain that has failed.
func DrainFailed(r *clusterstate.RolloutState) bool {
	return r != nil && r.Stopped == diag.None && r.Phase == clusterstate.PhaseLater && r.DrainFailed
}

// ReasonDrainFailed is the status of a machine whose rollout or upgrade waits to repeat a drain.
const ReasonDrainFailed = "DrainFailed"

// UpgradeDrainFailed is DrainFailed for a Talos upgrade, which may be nil.
func UpgradeDrainFailed(n *clusterstate.NodeUpgrade) bool {
	return n != nil && n.Stopped != diag.None && n.Failure == clusterstate.UpgradeDrainFailed
}

// DrainOf returns the drain of a machine in flight, or nil.
func DrainOf(f clusterstate.Flight) (e *clusterstate.Evacuation) {
	if f.Rollout != nil {
		e = f.Rollout.Evacuation
	}
	if f.Node != nil {
		e = cmp.Or(f.Node.Evacuation, e)
	}
	return e
}

// InWave reports whether a machine is in flight together with others.
func InWave(s *clusterstate.State, name string) bool {
	return slices.ContainsFunc(s.Wave(), func(f clusterstate.Flight) bool { return f.Machine() == name })
}
