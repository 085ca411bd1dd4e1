// Package ops admits and runs signed operations. Each kind has its own file and an entry in
// table.go. It does no I/O.
package ops
