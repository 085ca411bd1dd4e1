package architecture

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var layerRow = regexp.MustCompile(`(?m)^//\t(\w+) `)

// TestLayers enforces the order of the packages that reconcile/doc.go lists.
func TestLayers(t *testing.T) {
	doc, err := os.ReadFile("../../../reconcile/doc.go")
	require.NoError(t, err)
	var layers []string
	for _, row := range layerRow.FindAllStringSubmatch(string(doc), -1) {
		layers = append(layers, row[1])
	}
	require.Contains(t, layers, "decide")

	const parent = module + "reconcile"
	out, err := exec.Command("go", "list", "-e", "-f", `{{.ImportPath}} {{join .Imports " "}}`, parent+"/...").Output()
	require.NoError(t, err)
	var found []string
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		from := path.Base(paths[0])
		position := slices.Index(layers, from)
		if position < 0 {
			continue
		}
		found = append(found, from)
		for _, to := range paths[1:] {
			if within(to, parent) && slices.Index(layers, path.Base(to)) > position {
				t.Errorf("%s imports %s, which reconcile/doc.go lists after it", from, path.Base(to))
			}
		}
	}
	require.ElementsMatch(t, layers, found, "reconcile/doc.go lists a package that does not exist")
}
