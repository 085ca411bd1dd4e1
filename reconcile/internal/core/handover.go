package core

import (
	"ichor.maesh.dev/statefile"
)

// HasLastManager reports whether a machine has the only controller manager that is known to work.
func HasLastManager(s *statefile.State, name string) bool {
	return s.Handover != nil && s.Handover.Failed && s.Handover.Machine == name
}
