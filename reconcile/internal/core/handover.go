package core

import (
	"time"

	"ichor.maesh.dev/statefile"
)

// HasLastManager reports whether a machine has the only controller manager that is known to work.
func HasLastManager(s *statefile.State, name string) bool {
	return s.Handover != nil && s.Handover.Failed && s.Handover.Machine == name
}

// HandoverMoment names the start of a handover's deadline.
const HandoverMoment = "handover"

func handoverMoments(s *statefile.State, add func(string, time.Time)) {
	if s.Handover != nil {
		add(HandoverMoment, s.Handover.Since)
	}
}
