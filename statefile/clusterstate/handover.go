package clusterstate

import "time"

// HandoverPhase is the state of a [Handover].
type HandoverPhase string

const (
	// HandoverQueued means that the machine's turn has not come yet.
	HandoverQueued HandoverPhase = "queued"
	// HandoverWaiting means that no changed controller manager has led for long enough yet.
	HandoverWaiting HandoverPhase = "waiting"
	// HandoverReleasing means that the old controller manager leads, and its lease is made to expire.
	HandoverReleasing HandoverPhase = "releasing"
	// HandoverProved means that the machine may change.
	HandoverProved HandoverPhase = "proved"
	// HandoverTimedOut stops the change until the handover can continue.
	HandoverTimedOut HandoverPhase = "timedOut"
	// HandoverFailed stops the change. The lease is not released again for this commit.
	HandoverFailed HandoverPhase = "failed"
)

// Handover is the wait for a changed controller manager to lead, before the last working one changes.
type Handover struct {
	Machine string        `json:"machine"`
	Commit  string        `json:"commit"`
	Phase   HandoverPhase `json:"phase"`
	// Since starts the deadline. It is the beginning of the wait, or the last release.
	Since time.Time `json:"since,omitzero"`
	// Releases counts the times that Machine's lease was released, last at ReleasedAt.
	Releases   int       `json:"releases,omitempty"`
	ReleasedAt time.Time `json:"releasedAt,omitzero"`
	// Leader is the changed machine that has the lease now. Lost counts those that did not keep it, LostBy being the last.
	Leader string `json:"leader,omitempty"`
	Lost   int    `json:"lost,omitempty"`
	LostBy string `json:"lostBy,omitempty"`
	// Failed is set once the wait has ended without proof. Machine then goes last, also for later commits.
	Failed bool `json:"failed,omitempty"`
}
