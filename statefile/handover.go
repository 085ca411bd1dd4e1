package statefile

import "time"

// Handover is the wait for a changed controller manager to lead, before the last working one changes.
type Handover struct {
	Machine string `json:"machine"`
	Commit  string `json:"commit"`
	// Releases counts the times that Machine's lease was released, last at ReleasedAt.
	Releases   int       `json:"releases,omitempty"`
	ReleasedAt time.Time `json:"releasedAt,omitzero"`
	// Leader is the changed machine that has the lease now. Lost counts those that did not keep it, LostBy being the last.
	Leader string `json:"leader,omitempty"`
	Lost   int    `json:"lost,omitempty"`
	LostBy string `json:"lostBy,omitempty"`
	// Failed is set once the wait has stopped a change. Machine then goes last, also for later commits.
	Failed bool `json:"failed,omitempty"`
}
