package statefile

import "slices"

// migrate drops what earlier releases stored and this one does not report. The status would show a
// condition that it does not know as a fault.
func (s *State) migrate() {
	for _, m := range s.Machines {
		m.Conditions = slices.DeleteFunc(m.Conditions, func(c Condition) bool { return c.Type == "StorageUngated" })
		if len(m.Conditions) == 0 {
			m.Conditions = nil
		}
	}
}
