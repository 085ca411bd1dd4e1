package architecture

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

// required are the programs that the README lists, Ichor itself, and the shell with its utilities.
var required = strings.Fields("go git make ichor sh cp diff env grep ln ls mv rm sed sha256sum true truncate")

var (
	goRuns      = regexp.MustCompile(`exec\.Command(?:\(|Context\([\w.()]+, )"([\w-]+)"`)
	goNeeds     = regexp.MustCompile(`tier\.(?:Need|Program)\([\w.]+, "([\w-]+)"`)
	scriptRuns  = regexp.MustCompile(`(?m)^(?:\[\S+\] )*(?:! )?exec ([\w-]+)\s`)
	scriptNeeds = regexp.MustCompile(`(?m)^need ([\w-]+)$`)
)

// A test that runs an optional program must declare it, or it fails on a fresh machine. This finds
// only programs that are named where they are run.
func TestOptionalProgramsAreDeclared(t *testing.T) {
	runs, needs := map[string][]string{}, map[string][]string{}
	require.NoError(t, filepath.WalkDir("../../..", func(path string, entry os.DirEntry, err error) error {
		scope, run, need := filepath.Dir(path), goRuns, goNeeds
		switch {
		case err != nil:
			return err
		case path == filepath.FromSlash("../../../bin"):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".txtar"):
			scope, run, need = path, scriptRuns, scriptNeeds
		case entry.IsDir(), !strings.HasSuffix(path, "_test.go") && !strings.Contains(filepath.ToSlash(path), "test/support/"):
			return nil
		}
		content, err := os.ReadFile(path)
		for _, found := range run.FindAllSubmatch(content, -1) {
			runs[scope] = append(runs[scope], string(found[1]))
		}
		for _, found := range need.FindAllSubmatch(content, -1) {
			needs[scope] = append(needs[scope], string(found[1]))
		}
		return err
	}))
	require.NotEmpty(t, runs)
	for scope, programs := range needs {
		for _, program := range programs {
			require.NotEmpty(t, tier.InstallCommand(program), "%s needs %s: add it to test/support/tier/install.go", scope, program)
		}
	}
	for scope, programs := range runs {
		slices.Sort(programs)
		for _, program := range slices.Compact(programs) {
			if !slices.Contains(required, program) && !slices.Contains(needs[scope], program) {
				t.Errorf("%s runs %s: declare it with tier.Need, or with `need` in a script", scope, program)
			}
		}
	}
}
