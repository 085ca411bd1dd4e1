package core

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/statefile"
)

// The state machines of rollouts and upgrades handle one machine, whose records are in the state's
// own fields. The workers of a wave have theirs in State.Flights, and each is exchanged with those
// fields for its turn. Code that only reads uses FlightOf or State.AllFlights.

// FlightOf returns the records of the work on one machine, wherever they are stored.
func FlightOf(s *statefile.State, name string) (of statefile.Flight) {
	add := func(f *statefile.Flight) {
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
	add(&statefile.Flight{Intent: s.Intent, Rollout: s.Rollout, Rollback: s.Rollback})
	if u := s.Upgrade; u != nil {
		add(&statefile.Flight{Node: u.Node, Component: u.Component})
	}
	for n := range s.Flights {
		add(&s.Flights[n])
	}
	return of
}

// Wave returns the workers of the wave. All belong to the same work.
func Wave(s *statefile.State) (names []string) {
	for _, f := range s.Flights {
		names = append(names, f.Machine())
	}
	return names
}

// WaveOf returns the lock holder that the wave belongs to, or "" if there is no wave. It must not
// be used within Focus, where the first flight may be exchanged.
func WaveOf(s *statefile.State) string {
	switch {
	case len(s.Flights) == 0:
		return ""
	case s.Flights[0].Node != nil || s.Flights[0].Component != nil:
		return LockUpgrade
	}
	return LockRollout
}

// WaveWaits reports whether a call to a worker of the wave is pending.
func WaveWaits(s *statefile.State) bool {
	return slices.ContainsFunc(s.Flights, func(f statefile.Flight) bool { return f.Intent != nil })
}

// Stopped returns the status of a flight that waits for an operator, or the zero Verdict.
func Stopped(f statefile.Flight) Verdict {
	switch {
	case f.Node != nil && f.Node.Stopped != "":
		return Verdict{Reason: f.Node.Reason, Message: f.Node.Stopped}
	case f.Component != nil && f.Component.Stopped != "":
		return Verdict{Reason: "UpgradeStopped", Message: f.Component.Stopped}
	case f.Rollout != nil && f.Rollout.Stopped != "":
		return Verdict{Reason: "RolloutStopped", Message: f.Rollout.Stopped}
	}
	return Verdict{}
}

// Failed reports whether a flight has stopped, is rolled back, or has had a failed attempt.
func Failed(f statefile.Flight) bool {
	return !Stopped(f).None() || f.Rollback != nil || f.Rollout != nil && f.Rollout.Failures > 0 ||
		f.Node != nil && f.Node.Failures > 0 || f.Component != nil && f.Component.Failures > 0
}

// DrainOf returns the drain of a machine in flight, or nil.
func DrainOf(f statefile.Flight) (e *statefile.Evacuation) {
	if f.Rollout != nil {
		e = f.Rollout.Evacuation
	}
	if f.Node != nil {
		e = cmp.Or(f.Node.Evacuation, e)
	}
	return e
}

// JoinWave moves the records of work from the state's own fields to a new flight.
func JoinWave(s *statefile.State, work string) {
	s.Flights = append(s.Flights, statefile.Flight{})
	exchange(s, len(s.Flights)-1, work)
}

// Focus runs do with the flight of a machine in the state's own fields. For a machine without a
// flight, it only runs do. A flight cannot release the lock, which the others may still need.
func Focus(s *statefile.State, name string, do func()) {
	n, work, lock := flightIndex(s, name), WaveOf(s), s.Lock
	if n < 0 {
		do()
		return
	}
	exchange(s, n, work)
	do()
	exchange(s, n, work)
	s.Lock = cmp.Or(s.Lock, lock)
	dropEmptyFlights(s)
}

// LeaveWave moves the flight of a machine to the state's own fields, whose records take its place.
func LeaveWave(s *statefile.State, name string) {
	exchange(s, flightIndex(s, name), WaveOf(s))
	dropEmptyFlights(s)
}

// InWave reports whether a machine has a flight.
func InWave(s *statefile.State, name string) bool { return flightIndex(s, name) >= 0 }

func flightIndex(s *statefile.State, name string) int {
	return slices.IndexFunc(s.Flights, func(f statefile.Flight) bool { return f.Machine() == name })
}

func exchange(s *statefile.State, n int, work string) {
	f := &s.Flights[n]
	s.Intent, f.Intent = f.Intent, s.Intent
	if u := s.Upgrade; work == LockUpgrade {
		u.Node, f.Node, u.Component, f.Component = f.Node, u.Node, f.Component, u.Component
	} else {
		s.Rollout, f.Rollout, s.Rollback, f.Rollback = f.Rollout, s.Rollout, f.Rollback, s.Rollback
	}
}

func dropEmptyFlights(s *statefile.State) {
	if s.Flights = slices.DeleteFunc(s.Flights, func(f statefile.Flight) bool { return f == statefile.Flight{} }); len(s.Flights) == 0 {
		s.Flights = nil
	}
}
