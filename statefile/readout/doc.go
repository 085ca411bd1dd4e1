// Package readout reads the conditions in a state, for code that shows them. The engine and the gate
// may not import it, so no decision can depend on a condition.
package readout
