// Package converge decides what the agent does on its own to match Git: first configs, bootstrap,
// join repair, rollouts and upkeep. table.go lists that work in order of priority. It does no I/O.
package converge
