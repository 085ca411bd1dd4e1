package keptport

import (
	"runtime"
	"testing"
)

// Reserve returns the address of a port that is kept until the test ends. Use it instead of closing
// a listener to find a free port: the kernel can assign a closed port again, even in the next call.
func Reserve(t testing.TB) string {
	t.Helper()
	port, err := Keep()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { runtime.KeepAlive(port) })
	return port.Address
}
