package tier

import "testing"

// Integration skips the test in the unit tier. Helpers that start real servers or simulated nodes
// call it, so that their tests need not. So do tests of resource limits, which need large inputs or real time.
func Integration(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("integration test")
	}
}
