package status

import "ichor.maesh.dev/statefile/clusterstate"

// CheckoutStatus describes a commit in the reader's checkout that has not reached the cluster, or one
// that is too old for a remedy.
type CheckoutStatus struct {
	Head clusterstate.Commit `json:"head"`
	// Unpushed means that the commit is not on the branch that the agent watches.
	Unpushed bool `json:"unpushed"`
	// Due means that the cluster should have the commit: it is not known to be off the agent's branch.
	Due     bool   `json:"due,omitempty"`
	Message string `json:"message"`
	// Command is the shell command that removes the difference, if there is one.
	Command string `json:"command,omitempty"`
}

// String returns the message and the command.
func (c CheckoutStatus) String() string {
	if c.Command == "" {
		return c.Message
	}
	return c.Message + "; run '" + c.Command + "'"
}
