package tier

import (
	"os"
	"os/exec"
	"testing"
)

// Program marks an integration test that runs an optional program. Without the program, the test
// is skipped, except in CI.
func Program(t testing.TB, name string) {
	t.Helper()
	Integration(t)
	if _, err := exec.LookPath(name); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatalf("CI must install %s: %v", name, err)
		}
		t.Skipf("%s is not installed", name)
	}
}
