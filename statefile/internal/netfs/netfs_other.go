//go:build !linux && !darwin && !windows

package netfs

// Name can't be told on this system.
func Name(string) string { return "" }
