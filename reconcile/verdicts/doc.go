// Package verdicts says how each machine and the cluster stand after a decision.
//
// It writes the conditions that people see, and may read them to word a message or to keep a warning.
// Where later decisions need the same observation, it also sets a named field of the state.
package verdicts
