// Package ops runs the signed operations that package intake has accepted. Each kind has its own file
// and an entry in table.go. It does no I/O.
package ops
