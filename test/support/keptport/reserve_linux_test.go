package keptport

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// Linux picks from about 7,000 ports at random, so 500 released ports would almost surely repeat.
func TestReserve_NeverRepeatsAnAddress(t *testing.T) {
	var reserved []string
	for range 500 {
		address := Reserve(t)
		require.NotContains(t, reserved, address)
		reserved = append(reserved, address)
		runtime.GC() // This closes a socket that the test does not hold.
	}
}
