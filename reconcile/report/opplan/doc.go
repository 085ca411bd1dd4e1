// Package opplan writes the plan that a user reads before signing an operation: its steps, losses and
// blockers. describe_table.go has the function for each kind. It does no I/O.
package opplan
