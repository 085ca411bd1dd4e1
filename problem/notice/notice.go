// Package notice defines the notifications that the agent hands to the code that delivers them.
package notice

// Priority is how soon a person should read a message.
type Priority int

// The priorities. High and Urgent are alarms.
const (
	Low    Priority = iota // a change that succeeded
	Normal                 // a warning, a recovery, or an action that a team should know of
	High                   // a fault
	Urgent                 // a fault that takes the cluster down or puts its data at risk
)

func (p Priority) String() string { return [...]string{"low", "normal", "high", "urgent"}[p] }

// Message is a notification in plain text.
type Message struct {
	Title string
	// Lines must each start with text of Ichor's own, because markup at the start of a line is kept.
	Lines    []string
	Priority Priority
	// Cluster is empty if the message is about the agent.
	Cluster string
}
