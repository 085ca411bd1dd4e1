// Package intake decides which signed files become operations in the state, and records why the
// others are refused or skipped. It does no I/O.
package intake
