// Package steps holds a decision in progress, and the checks and sequences that rollouts and signed
// operations share. It does no I/O.
package steps
