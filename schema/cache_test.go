package schema

import (
	"crypto/sha1"
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// identifiedTree uses each file's content as its content ID.
type identifiedTree struct{ fstest.MapFS }

func (t identifiedTree) ContentID(name string) string { return string(t.MapFS[name].Data) }

func TestLoad_CachedMatchesUncached(t *testing.T) {
	cache, files := &LoadCache{}, map[string]string{}
	// commit changes files, where "" deletes one, and compares a cached Load with a plain one.
	commit := func(changes map[string]string) *Fleet {
		t.Helper()
		tree := identifiedTree{fstest.MapFS{}}
		for name, text := range changes {
			files[name] = text
		}
		for name, text := range files {
			if text != "" {
				tree.MapFS[name] = &fstest.MapFile{Data: []byte(text)}
			}
		}
		want, wantProblems := Load(tree, []string{"."})
		got, problems := Load(tree, []string{"."}, Cached(cache))
		require.Equal(t, wantProblems, problems)
		require.Equal(t, want, got)
		return got
	}
	first := commit(map[string]string{"a/cluster.yaml": clusterYAML, "a/1.yaml": machineOf("prod", "m-1"), "a/2.yaml": machineOf("prod", "m-2")})
	second := commit(map[string]string{"a/2.yaml": machineOf("prod", "m-3")})
	require.Same(t, first.Machines[0], second.Machines[0], "an unchanged file was decoded again")
	require.Equal(t, "m-2", first.Machines[1].Metadata.Name)
	require.Equal(t, "m-3", second.Machines[1].Metadata.Name)

	moved := commit(map[string]string{"a/1.yaml": "", "a/0.yaml": machineOf("prod", "m-1")})
	require.Equal(t, "a/0.yaml", moved.Machines[0].Source.File)

	// The problems of an unchanged file depend on the other files.
	commit(map[string]string{"a/patch.yaml": "machine: {}\n", "a/broken.yaml": "kind: ["})
	commit(map[string]string{"a/cluster.yaml": clusterNamed("other") + "  patches: {all: [{file: patch.yaml}]}\n"})

	// So does the ID of a schematic.
	commit(map[string]string{"a/cluster.yaml": clusterYAML + "  install: {schematic: {file: schematic.yaml}}\n"})
	empty := commit(map[string]string{"a/schematic.yaml": "customization: {}\n"})
	require.Equal(t, EmptySchematic, empty.Clusters[0].Spec.Install.Schematic.ID)
	custom := commit(map[string]string{"a/schematic.yaml": kernelArgs})
	require.Equal(t, kernelArgsID, custom.Clusters[0].Spec.Install.Schematic.ID)
}

// gitTree identifies files as Git does.
type gitTree struct{ fstest.MapFS }

func (t gitTree) ContentID(name string) string {
	data := t.MapFS[name].Data
	return fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(data), data)))
}

func TestLoad_SeededMatchesUncached(t *testing.T) {
	files := func(machine, schematic string) fstest.MapFS {
		return fstest.MapFS{
			"cluster.yaml":   {Data: []byte(clusterYAML + "  install: {schematic: {file: schematic.yaml}}\n")},
			"schematic.yaml": {Data: []byte(schematic)},
			"1.yaml":         {Data: []byte(machineOf("prod", "m-1"))},
			"2.yaml":         {Data: []byte(machineOf("prod", machine))},
		}
	}
	cache, commit := &LoadCache{}, gitTree{files("m-2", "customization: {}\n")}
	edited, _ := Load(files("m-3", kernelArgs), []string{"."}, Seeding(cache))
	got, problems := Load(commit, []string{"."}, Cached(cache))
	want, _ := Load(commit, []string{"."})
	require.Empty(t, problems)
	require.Equal(t, want, got)
	require.Same(t, edited.Machines[0], got.Machines[0], "an unchanged file was decoded again")
}
