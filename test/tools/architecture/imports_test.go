package architecture

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "ichor.maesh.dev/"

// folders are in the order of docs/dev/architecture.md. Each may import only those before it.
var folders = strings.Fields("internal schema problem gitsource operation statefile talos kube backup validate recovery reconcile web cmd examples")

// development lists the directories that must stay out of the ichor binary.
var development = []string{"cmd/talossim", "test"}

func TestImports(t *testing.T) {
	out, err := exec.Command("go", "list", "-e", "-f", `{{.ImportPath}} {{join .Deps " "}}`, module+"...").Output()
	require.NoError(t, err)
	checked := 0
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		from := strings.TrimPrefix(paths[0], module)
		for _, dependency := range paths[1:] {
			if to, own := strings.CutPrefix(dependency, module); own {
				checked++
				if reason := forbidden(from, to); reason != "" {
					t.Errorf("%s depends on %s: %s", from, to, reason)
				}
			}
		}
	}
	require.Greater(t, checked, 100)
}

// Each of these packages imports generic code for every Kubernetes API group. Together they add
// about 10 CPU minutes to the first `make test`. Use tools/cache, or the fake of one group.
func TestImports_AvoidEveryKubernetesGroup(t *testing.T) {
	out, err := exec.Command("go", "list", "-e", "-deps", "-test", module+"...").Output()
	require.NoError(t, err)
	imported := strings.Split(string(out), "\n")
	require.True(t, slices.Contains(imported, "k8s.io/client-go/tools/cache"), "the list lacks the imports of tests")
	for _, costly := range []string{"k8s.io/client-go/informers", "k8s.io/client-go/kubernetes/fake"} {
		require.False(t, slices.Contains(imported, costly), "find the importer with: go mod why %s", costly)
	}
}

// forbidden returns the reason why from may not depend on to, or "".
func forbidden(from, to string) string {
	position := func(path string) int {
		top, _, _ := strings.Cut(path, "/")
		return slices.Index(folders, top)
	}
	switch {
	case within(from, development...):
		return ""
	case within(to, development...):
		return "product code may not use test or development packages"
	case position(from) < 0:
		return "add the new top-level folder to this test"
	case position(to) > position(from):
		return "it is not in a lower layer"
	}
	return ""
}

func within(path string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return path == root || strings.HasPrefix(path, root+"/") })
}

func TestForbidden(t *testing.T) {
	for _, c := range []struct {
		from, to string
		ok       bool
	}{
		{"reconcile", "statefile", true},
		{"schema", "talos", false},
		{"statefile", "reconcile", false},
		{"talos", "internal/secret/scrub", true},
		{"cmd/ichor/internal/operate/submit", "reconcile/runop", true},
		{"internal/secret/scrub", "schema", false},
		{"web/ui", "reconcile", true},
		{"internal/secret/scrub", "test/talossim", false},
		{"cmd/ichor", "test/support/s3gateway", false},
		{"test/tools/demo", "test/support/s3gateway", true},
		{"plugins", "schema", false},
	} {
		require.Equal(t, c.ok, forbidden(c.from, c.to) == "", "%s depends on %s", c.from, c.to)
	}
}
