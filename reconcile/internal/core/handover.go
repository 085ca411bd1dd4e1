package core

import (
	"time"

	"ichor.maesh.dev/statefile"
)

// HandoverMoment names the start of a handover's deadline.
const HandoverMoment = "handover"

func handoverMoments(s *statefile.State, add func(string, time.Time)) {
	if s.Handover != nil {
		add(HandoverMoment, s.Handover.Since)
	}
}
