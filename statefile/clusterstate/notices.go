package clusterstate

import "time"

// Notices is what an agent has told people about a cluster, so that the next agent neither repeats
// a message nor omits a recovery.
type Notices struct {
	// Events identifies the announced events that the state or the history still has.
	Events   []string         `json:"events,omitempty"`
	Problems []TrackedProblem `json:"problems,omitempty"`
}

// TrackedProblem is a problem that exists, or has ended recently.
type TrackedProblem struct {
	// ID is empty once the problem has ended, and only awaits the recovery of its incident.
	ID       string `json:"id"`
	Kind     string `json:"kind"`
	Title    string `json:"title"`
	Severity string `json:"severity"`
	// Machines are those that the problem has affected.
	Machines []string `json:"machines,omitempty"`
	// Occurrence is a digest that changes when the problem happens again.
	Occurrence string `json:"occurrence,omitempty"`
	// Since is the start of the latest episode, and Ended its end, or zero while it lasts.
	Since time.Time `json:"since"`
	Ended time.Time `json:"ended,omitzero"`
	// Episodes counts how often the problem has appeared, and GapSeconds is the longest time between two.
	Episodes   int   `json:"episodes"`
	GapSeconds int64 `json:"gapSeconds,omitempty"`
	// Incident is shared by the problems that one message covers, and AnnouncedAt is the time of
	// that message. They are empty until then.
	Incident    string    `json:"incident,omitempty"`
	AnnouncedAt time.Time `json:"announcedAt,omitzero"`
}

// Starts holds when the agent first saw each of some problems, by ID.
type Starts map[string]time.Time
