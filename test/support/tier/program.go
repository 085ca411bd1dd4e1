package tier

import (
	"os"
	"os/exec"
	"testing"
)

// Missing precedes the program's name in the message of a test that [Need] skips.
const Missing = "missing program: "

// Need returns the path of an optional program, which may be installed under another name. Without
// the program, the test is skipped, or fails if CI is set.
func Need(t testing.TB, name string, otherNames ...string) string {
	t.Helper()
	for _, name := range append([]string{name}, otherNames...) {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	if os.Getenv("CI") != "" {
		t.Fatalf("%s is not installed, and CI is set; install it in .ci/run", name)
	}
	t.Skip(Missing + name)
	return ""
}

// Program marks an integration test that needs an optional program.
func Program(t testing.TB, name string) {
	t.Helper()
	Integration(t)
	Need(t, name)
}
