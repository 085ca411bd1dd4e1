package core

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A flight is the work on one machine, and a wave is the flights of one kind of work. Decisions pass
// a flight's records explicitly. Only this file knows where they are stored: those of a wave of one
// are in the state's own fields, and all others in State.Flights.

// Flights returns one flight for each machine that has any. It omits State.Intent, which blocks all work.
func Flights(s *clusterstate.State) []clusterstate.Flight {
	flights := slices.Clone(s.Flights)
	of := func(name string) *clusterstate.Flight {
		n := slices.IndexFunc(flights, func(f clusterstate.Flight) bool { return f.Machine() == name })
		if n < 0 {
			n, flights = 0, slices.Insert(flights, 0, clusterstate.Flight{})
		}
		return &flights[n]
	}
	if r := s.Rollout; r != nil {
		of(r.Machine).Rollout = r
	}
	if b := s.Rollback; b != nil {
		of(b.Machine).Rollback = b
	}
	if u := s.Upgrade; u != nil && u.Node != nil {
		of(u.Node.Machine).Node = u.Node
	}
	if u := s.Upgrade; u != nil && u.Component != nil {
		of(u.Component.Machine).Component = u.Component
	}
	return flights
}

// Rollouts returns the flights of config changes and rollbacks.
func Rollouts(s *clusterstate.State) (wave []clusterstate.Flight) {
	for _, f := range Flights(s) {
		f.Node = nil
		f.Component = nil
		if f.Rollout != nil || f.Rollback != nil {
			wave = append(wave, f)
		}
	}
	return wave
}

// Upgrades returns the flights of Talos and Kubernetes upgrades.
func Upgrades(s *clusterstate.State) (wave []clusterstate.Flight) {
	for _, f := range Flights(s) {
		f.Rollout = nil
		f.Rollback = nil
		if f.Node != nil || f.Component != nil {
			wave = append(wave, f)
		}
	}
	return wave
}

// EditFlight creates, changes or ends the flight of a machine.
func EditFlight(s *clusterstate.State, name string, edit func(*clusterstate.Flight)) {
	flights := Flights(s)
	n := slices.IndexFunc(flights, func(f clusterstate.Flight) bool { return f.Machine() == name })
	if n < 0 {
		n, flights = len(flights), append(flights, clusterstate.Flight{})
	}
	edit(&flights[n])
	storeFlights(s, flights)
}

func storeFlights(s *clusterstate.State, flights []clusterstate.Flight) {
	u := cmp.Or(s.Upgrade, &clusterstate.Upgrade{})
	s.Rollout = nil
	s.Rollback = nil
	u.Node = nil
	u.Component = nil
	s.Flights = flights
	oneRollout, oneUpgrade := len(Rollouts(s)) == 1, len(Upgrades(s)) == 1
	s.Flights = nil
	for _, f := range flights {
		if f.Intent == nil && oneRollout && (f.Rollout != nil || f.Rollback != nil) {
			s.Rollout = f.Rollout
			s.Rollback = f.Rollback
			f.Rollout = nil
			f.Rollback = nil
		}
		if f.Intent == nil && oneUpgrade && (f.Node != nil || f.Component != nil) {
			u.Node = f.Node
			u.Component = f.Component
			f.Node = nil
			f.Component = nil
		}
		if f != (clusterstate.Flight{}) {
			s.Flights = append(s.Flights, f)
		}
	}
}

// DropIntent removes an intent, wherever it is stored.
func DropIntent(s *clusterstate.State, intent clusterstate.Intent) {
	if s.Intent != nil && s.Intent.Machine == intent.Machine {
		s.Intent = nil
		return
	}
	EditFlight(s, intent.Machine, func(f *clusterstate.Flight) { f.Intent = nil })
}

// RollingBack reports whether any machine is being rolled back.
func RollingBack(s *clusterstate.State) bool {
	return slices.ContainsFunc(s.AllFlights(), func(f clusterstate.Flight) bool { return f.Rollback != nil })
}

// Advances reports whether the rollout on a machine is not stopped, and awaits neither a retry nor a recovery.
func Advances(r *clusterstate.RolloutState) bool {
	return r != nil && r.Stopped == "" && r.Phase != PhaseAgain && r.Phase != PhaseLater && r.Phase != PhaseRecover
}

// FindRollout returns the rollout on the first machine that matches, or nil.
func FindRollout(s *clusterstate.State, match func(*clusterstate.RolloutState) bool) *clusterstate.RolloutState {
	for _, f := range s.AllFlights() {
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

// FlightOf returns the records of the work on one machine, wherever they are stored.
func FlightOf(s *clusterstate.State, name string) (of clusterstate.Flight) {
	add := func(f *clusterstate.Flight) {
		if f.Intent != nil && f.Intent.Machine == name {
			of.Intent = f.Intent
		}
		if f.Rollout != nil && f.Rollout.Machine == name {
			of.Rollout = f.Rollout
		}
		if f.Rollback != nil && f.Rollback.Machine == name {
			of.Rollback = f.Rollback
		}
		if f.Node != nil && f.Node.Machine == name {
			of.Node = f.Node
		}
		if f.Component != nil && f.Component.Machine == name {
			of.Component = f.Component
		}
	}
	add(&clusterstate.Flight{Intent: s.Intent, Rollout: s.Rollout, Rollback: s.Rollback})
	if u := s.Upgrade; u != nil {
		add(&clusterstate.Flight{Node: u.Node, Component: u.Component})
	}
	for n := range s.Flights {
		add(&s.Flights[n])
	}
	return of
}

// Wave returns the machines that are in flight together. It omits a machine that goes alone.
func Wave(s *clusterstate.State) []string {
	return xslices.Map(s.Flights, clusterstate.Flight.Machine)
}

// WaveWaits reports whether a call to a worker of the wave is pending.
func WaveWaits(s *clusterstate.State) bool {
	return slices.ContainsFunc(s.Flights, func(f clusterstate.Flight) bool { return f.Intent != nil })
}

// Stopped returns the status of a flight that waits for an operator, or the zero Verdict.
func Stopped(f clusterstate.Flight) Verdict {
	switch {
	case f.Node != nil && f.Node.Stopped != "":
		return Verdict{Reason: f.Node.Reason, Message: f.Node.Diagnose()}
	case f.Component != nil && f.Component.Stopped != "":
		return Verdict{Reason: "UpgradeStopped", Message: f.Component.Diagnose()}
	case f.Rollout != nil && f.Rollout.Stopped != "":
		return Verdict{Reason: "RolloutStopped", Message: f.Rollout.Diagnose()}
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
	return r != nil && r.Stopped == "" && r.Phase == PhaseLater && r.DrainSettings != ""
}

// ReasonDrainFailed is the status of a machine whose rollout or upgrade waits to repeat a drain.
const ReasonDrainFailed = "DrainFailed"

// UpgradeDrainFailed is DrainFailed for a Talos upgrade, which may be nil.
func UpgradeDrainFailed(n *clusterstate.NodeUpgrade) bool {
	return n != nil && n.Stopped != "" && n.Reason == ReasonDrainFailed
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
	return slices.ContainsFunc(s.Flights, func(f clusterstate.Flight) bool { return f.Machine() == name })
}
