// Package converge decides what the agent does on its own to match Git: first configs, bootstrap,
// join repair and rollouts. It does no I/O.
package converge
