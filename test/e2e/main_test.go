package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ichor.maesh.dev/test/support/cienv"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/tier"
)

// program is the path of the ichor binary. TestMain builds it unless Make has.
var program string

func TestMain(m *testing.M) {
	s3gateway.RunIfChild()
	cienv.Clear()
	os.Exit(buildAndRun(m))
}

// sideBySide is how many tests run at once unless -parallel says otherwise: most of their time they wait.
const sideBySide = "4"

func buildAndRun(m *testing.M) int {
	if err := flag.Set("test.parallel", sideBySide); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	if flag.Parse(); testing.Short() {
		return m.Run()
	}
	if dir := tier.BuiltPrograms(); dir != "" {
		program = filepath.Join(dir, "ichor")
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "ichor-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "ichor")
	build := exec.Command("go", "build", "-ldflags=-w", "-o", program, "ichor.maesh.dev/cmd/ichor")
	build.Stdout, build.Stderr = os.Stderr, os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "building ichor:", err)
		return 2
	}
	return m.Run()
}
