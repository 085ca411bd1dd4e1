package architecture

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInternalPackagesAreShared(t *testing.T) {
	out, err := exec.Command("go", "list", "-e", "-f", `{{.ImportPath}} {{join .Imports " "}}`, module+"...").Output()
	require.NoError(t, err)
	imports := map[string][]string{}
	for line := range strings.Lines(strings.ReplaceAll(string(out), module, "")) {
		paths := strings.Fields(line)
		imports[paths[0]] = paths[1:]
	}
	require.Contains(t, imports, "internal/secret/scrub")
	for path, users := range unshared(imports) {
		t.Errorf("%s is used only by %v: move it into the internal directory of its user", path, users)
	}
}

// unshared returns the packages in internal/ that fewer than two product trees use, with those
// users. The use by another package in internal/ counts for that package's users.
func unshared(imports map[string][]string) map[string][]string {
	users := map[string]map[string]bool{}
	for path := range imports {
		if within(path, "internal") && !within(path, development...) {
			users[path] = map[string]bool{}
		}
	}
	var visit func(user, from string)
	visit = func(user, from string) {
		for _, to := range imports[from] {
			if users[to] != nil && !users[to][user] {
				users[to][user] = true
				visit(user, to)
			}
		}
	}
	for path := range imports {
		if users[path] == nil && !within(path, development...) {
			top, _, _ := strings.Cut(path, "/")
			visit(top, path)
		}
	}
	found := map[string][]string{}
	for path, trees := range users {
		if len(trees) < 2 {
			found[path] = slices.Collect(maps.Keys(trees))
		}
	}
	return found
}

func TestUnshared(t *testing.T) {
	require.Equal(t, map[string][]string{"internal/helper/drain": {"reconcile"}, "internal/unused": nil}, unshared(map[string][]string{
		"cmd/ichor":               {"internal/secret/scrub", "reconcile"},
		"reconcile":               {"internal/secret/scrub", "internal/helper/drain"},
		"reconcile/engine/steps":  {"internal/helper/drain"},
		"test/model":              {"internal/helper/drain"},
		"internal/secret/scrub":   {"internal/text/printable"},
		"internal/text/printable": nil,
		"internal/helper/drain":   nil,
		"internal/unused":         nil,
	}))
}
