package clusterstate

import "slices"

// Flight is the work in progress on one machine. All its records name that machine.
type Flight struct {
	Intent    *Intent           `json:"intent,omitempty"`
	Rollout   *RolloutState     `json:"rollout,omitempty"`
	Rollback  *Rollback         `json:"rollback,omitempty"`
	Node      *NodeUpgrade      `json:"node,omitempty"`
	Component *ComponentUpgrade `json:"component,omitempty"`
}

// Machine returns the name of the flight's machine, or "" if the flight is empty.
func (f Flight) Machine() string {
	switch {
	case f.Rollout != nil:
		return f.Rollout.Machine
	case f.Node != nil:
		return f.Node.Machine
	case f.Component != nil:
		return f.Component.Machine
	case f.Rollback != nil:
		return f.Rollback.Machine
	case f.Intent != nil:
		return f.Intent.Machine
	}
	return ""
}

// ChangesConfig reports whether the flight has a rollout or a rollback.
func (f Flight) ChangesConfig() bool { return f.Rollout != nil || f.Rollback != nil }

// Upgrades reports whether the flight has a Talos or Kubernetes upgrade.
func (f Flight) Upgrades() bool { return f.Node != nil || f.Component != nil }

// FlightOf returns the flight of a machine, which is empty if the machine has no work.
func (s *State) FlightOf(name string) Flight {
	if n := s.flightIndex(name); n >= 0 {
		return s.Flights[n]
	}
	return Flight{}
}

func (s *State) flightIndex(name string) int {
	return slices.IndexFunc(s.Flights, func(f Flight) bool { return f.Machine() == name })
}

// EditFlight creates, changes or ends the flight of a machine. It does not affect a loop over s.Flights.
func (s *State) EditFlight(name string, edit func(*Flight)) {
	flights := slices.Clone(s.Flights)
	n := s.flightIndex(name)
	if n < 0 {
		n = len(flights)
		flights = append(flights, Flight{})
	}
	edit(&flights[n])
	s.Flights = slices.DeleteFunc(flights, func(f Flight) bool { return f == Flight{} })
	if len(s.Flights) == 0 {
		s.Flights = nil // Match the decoded form.
	}
}

// Wave returns the flights that go together. It omits a machine that is changed alone.
func (s *State) Wave() (wave []Flight) {
	var configs, upgrades int
	for _, f := range s.Flights {
		if f.ChangesConfig() {
			configs++
		}
		if f.Upgrades() {
			upgrades++
		}
	}
	for _, f := range s.Flights {
		hasMates := f.ChangesConfig() && configs > 1 || f.Upgrades() && upgrades > 1
		if hasMates || f.Intent != nil && f.Intent.InWave {
			wave = append(wave, f)
		}
	}
	return wave
}

// Intents returns all calls whose outcome has not been observed.
func (s *State) Intents() (intents []*Intent) {
	for _, f := range s.Flights {
		if f.Intent != nil {
			intents = append(intents, f.Intent)
		}
	}
	return intents
}

// LoneIntent returns the pending call that is not part of a wave, or nil. It blocks all other work.
func (s *State) LoneIntent() *Intent {
	for _, f := range s.Flights {
		if f.Intent != nil && !f.Intent.InWave {
			return f.Intent
		}
	}
	return nil
}

// AddIntent records a call in the flight of its machine.
func (s *State) AddIntent(intent *Intent) {
	s.EditFlight(intent.Machine, func(f *Flight) { f.Intent = intent })
}

// DropIntent removes the pending call of a machine.
func (s *State) DropIntent(name string) {
	s.EditFlight(name, func(f *Flight) { f.Intent = nil })
}
