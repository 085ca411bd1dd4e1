package architecture

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// grouped are the directories that have groups of packages.
var grouped = []string{"internal", "cmd/ichor/internal", "reconcile"}

// maxEntries keeps each of those directories short enough to read.
const maxEntries = 16

var (
	importRule = regexp.MustCompile(`(?m)^May import from its parent directory: (.*)`)
	quotedName = regexp.MustCompile("`(\\w+)`")
)

// TestGroups enforces the last line of each group's README.md. A group is a directory that has only packages.
func TestGroups(t *testing.T) {
	mayImport := map[string][]string{}
	for _, parent := range grouped {
		entries, err := os.ReadDir(filepath.Join("../../..", parent))
		require.NoError(t, err)
		entries = slices.DeleteFunc(entries, func(entry os.DirEntry) bool {
			return !entry.IsDir() || entry.Name() == "internal" || entry.Name() == "testdata"
		})
		require.LessOrEqual(t, len(entries), maxEntries, "put the new package of %s into a group", parent)
		for _, entry := range entries {
			group := path.Join(parent, entry.Name())
			sources, err := filepath.Glob(filepath.Join("../../..", group, "*.go"))
			require.NoError(t, err)
			text, err := os.ReadFile(filepath.Join("../../..", group, "README.md"))
			if len(sources) > 0 {
				require.False(t, importRule.Match(text), "%s is a group, so put its Go files into a package", group)
				continue
			}
			require.NoError(t, err, "a group says what belongs in it")
			rule := importRule.FindSubmatch(text)
			require.NotNil(t, rule, "%s/README.md does not say what the group may import", group)
			mayImport[group] = []string{group}
			for _, name := range quotedName.FindAllSubmatch(rule[1], -1) {
				mayImport[group] = append(mayImport[group], path.Join(parent, string(name[1])))
			}
		}
	}
	require.Contains(t, mayImport, "reconcile/engine")

	out, err := exec.Command("go", "list", "-e", "-f", `{{.ImportPath}} {{join .Imports " "}}`, module+"...").Output()
	require.NoError(t, err)
	for line := range strings.Lines(strings.ReplaceAll(string(out), module, "")) {
		paths := strings.Fields(line)
		for _, problem := range groupViolations(mayImport, paths[0], paths[1:]) {
			t.Error(problem)
		}
	}
}

// groupViolations describes the imports that a package's group does not allow.
func groupViolations(mayImport map[string][]string, from string, imports []string) (problems []string) {
	if within(from, development...) {
		return nil
	}
	for group, allowed := range mayImport {
		if !within(from, group) {
			continue
		}
		for _, to := range imports {
			if within(to, path.Dir(group)) && !within(to, allowed...) {
				problems = append(problems, fmt.Sprintf("%s imports %s, which %s/README.md does not allow", from, to, group))
			}
		}
	}
	return problems
}

func TestGroupViolations(t *testing.T) {
	mayImport := map[string][]string{"internal/file": {"internal/file", "internal/text"}}
	imports := []string{"fmt", "schema", "internal/file/ignore", "internal/text/plural", "internal/secret/scrub"}
	require.Equal(t, []string{"internal/file/userfile imports internal/secret/scrub, which internal/file/README.md does not allow"},
		groupViolations(mayImport, "internal/file/userfile", imports))
	require.Empty(t, groupViolations(mayImport, "web", imports))
}
