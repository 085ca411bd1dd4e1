package clusterstate

// Flight is the work on one worker of a wave. Its fields mean the same as those of [State] and
// [Upgrade], which hold the work on a machine that is changed alone.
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

// AllFlights returns the work on every machine. The first element holds the state's own fields,
// which may be nil or concern different machines, and the others are [State.Flights].
func (s *State) AllFlights() []Flight {
	own := Flight{Intent: s.Intent, Rollout: s.Rollout, Rollback: s.Rollback}
	if u := s.Upgrade; u != nil {
		own.Node, own.Component = u.Node, u.Component
	}
	return append([]Flight{own}, s.Flights...)
}

// Intents returns all calls whose outcome has not been observed.
func (s *State) Intents() (intents []*Intent) {
	for _, f := range s.AllFlights() {
		if f.Intent != nil {
			intents = append(intents, f.Intent)
		}
	}
	return intents
}
