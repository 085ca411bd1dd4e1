package compat

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/gittest"
)

const (
	module = "ichor.maesh.dev"
	root   = "../.."
)

// TestExampleRunsOutsideTheModule builds the agent's example in a module that cannot import Ichor's internal packages.
func TestExampleRunsOutsideTheModule(t *testing.T) {
	ichor, err := filepath.Abs(root)
	require.NoError(t, err)
	dir := t.TempDir()
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(ichor, name))
		require.NoError(t, err)
		return string(text)
	}
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	// The same requirements need no download.
	write("go.mod", strings.Replace(read("go.mod"), "module "+module, "module example.com/outside", 1))
	write("go.sum", read("go.sum"))
	run(t, dir, "go", "mod", "edit", "-require="+module+"@v0.0.0", "-replace="+module+"="+ichor)
	example := strings.Replace(read("reconcile/example_test.go"), "package reconcile_test", "package main", 1)
	require.Equal(t, 1, strings.Count(example, `"`+module+"/"), "the example imports one package")
	require.Contains(t, example, "file:///var/lib/ichor")
	example = strings.Replace(example, "file:///var/lib/ichor", fileurl.Native.URL(filepath.Join(dir, "state")), 1)
	write("main.go", example+"\nfunc main() { ExampleOpen() }\n")
	run(t, dir, "go", "build", "-ldflags=-s", "-o", "outside", ".")

	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	repository := gittest.New(t)
	repository.Commit(gittest.Files{
		"cluster.yaml": fleettest.Cluster("prod", fleettest.ID(bundle), "127.0.93.1", 1),
		"cp-1.yaml":    fleettest.Machine("prod", "cp-1", "127.0.93.1", "11111111-1111-4111-8111-111111111111", time.Now().Add(-time.Hour)),
		"secrets.age":  key.EncryptBundle(bundle),
	})
	run(t, dir, "git", "clone", "--quiet", repository.URL(), "fleet")

	write("age.key", fleettest.NewKey().String())
	require.Equal(t, "prod WrongIdentity\n", string(run(t, dir, filepath.Join(dir, "outside"))))
	require.NoFileExists(t, filepath.Join(dir, "state", "prod", "state.json"))

	write("age.key", key.String())
	require.NotContains(t, string(run(t, dir, filepath.Join(dir, "outside"))), "Identity")
	require.FileExists(t, filepath.Join(dir, "state", "prod", "state.json"))
}

func run(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s", cmd, &stderr)
	return out
}
