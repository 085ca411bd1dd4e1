//go:build !unit

package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"ichor.maesh.dev/test/support/tier"
)

// TestScripts runs every command as a person would: testdata/script/<command>_*.txtar.
func TestScripts(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"machines": machines, "ready": ready, "dated": dated, "steps": steps,
			"copyfiles": copyFiles, "bucket": bucket, "snapshot": snapshot, "openbundle": openBundle, "flip": flip, "excerpt": excerpt, "need": need, "shown": shownIn},
		Setup: func(env *testscript.Env) error {
			env.Values[testKey{}] = env.T()
			env.Setenv("HOME", env.T().(testing.TB).TempDir()) // init creates the default backup directory there.
			env.Setenv("ICHOR_VERBOSE", "true")                // A script that tests the short forms unsets it.
			env.Setenv("GOGC", "400")                          // Short commands spend much of their CPU time on the first collections.
			return nil
		},
	})
}

// testKey is the key of a script's own test among its values.
type testKey struct{}

// need declares an optional program for the rest of a script: "need PROGRAM".
func need(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 1 {
		ts.Fatalf("usage: need PROGRAM")
	}
	tier.Need(ts.Value(testKey{}).(testing.TB), args[0])
}

// dated writes times of now into files: "dated FILE..." puts the present hour in the place of NOW, and a day later in that of LATER.
func dated(ts *testscript.TestScript, _ bool, files []string) {
	hour := time.Now().UTC().Truncate(time.Hour)
	for _, file := range files {
		text := strings.NewReplacer("NOW", hour.Format(time.RFC3339), "LATER", hour.Add(24*time.Hour).Format(time.RFC3339)).Replace(ts.ReadFile(file))
		ts.Check(os.WriteFile(ts.MkAbs(file), []byte(text), 0o644))
	}
}
