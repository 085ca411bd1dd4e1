package examples_test

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func TestAnUnreadableFileCausesNoFindingInAnother(t *testing.T) {
	mistakes := map[string]func(string) string{
		"a tab":             func(text string) string { return text + "\tmode: manage\n" },
		"a misspelled kind": func(text string) string { return strings.Replace(text, "\nkind: Talos", "\nkind: Tals", 1) },
		"no kind":           func(text string) string { return strings.Replace(text, "\nkind:", "\n# kind:", 1) },
		"another version":   func(text string) string { return strings.Replace(text, schema.APIVersion, "ichor.maesh.dev/v2", 1) },
		"an unknown field":  func(text string) string { return strings.Replace(text, "\nspec:", "\nspce:", 1) },
	}
	engine, err := validate.New()
	require.NoError(t, err)
	for _, name := range repositories(t) {
		tree := readTree(t, name)
		valid, _ := schema.Load(tree, []string{"."})
		for file, content := range tree {
			if path.Ext(file) != ".yaml" || !strings.Contains(string(content.Data), "apiVersion: "+schema.APIVersion) {
				continue
			}
			for mistake, edit := range mistakes {
				edited := maps.Clone(tree)
				edited[file] = &fstest.MapFile{Data: []byte(edit(string(content.Data)))}
				fleet, problems := schema.Load(edited, []string{"."})
				for _, base := range []*schema.Fleet{nil, valid} {
					for _, f := range append(validate.FromProblems(problems), engine.Check(base, fleet, validate.WithProblems(problems))...) {
						assert.Equal(t, file, f.File, "%s in %s/%s: %s", mistake, name, file, f)
					}
				}
			}
		}
	}
}

func readTree(t *testing.T, dir string) fstest.MapFS {
	t.Helper()
	tree := fstest.MapFS{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path.Join(dir, name))
		tree[name] = &fstest.MapFile{Data: data}
		return err
	}))
	return tree
}
