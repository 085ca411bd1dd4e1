package validate_test

import (
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func TestChangedClusters_WithSharedObjects(t *testing.T) {
	machine := strings.NewReplacer("NAME", "cp-1", "ROLE", "controlplane").Replace(configsMachine) + "  patches: [{file: own.yaml}]\n"
	base := fstest.MapFS{}
	for name, text := range map[string]string{"cluster.yaml": configsCluster, "cp-1.yaml": machine, "secrets.age": "x",
		"patch.yaml": "machine: {}\n", "own.yaml": "machine: {}\n"} {
		base[name] = &fstest.MapFile{Data: []byte(text)}
	}
	for _, c := range []struct {
		file, text string
		changed    bool
	}{
		{"README.md", "text", false},
		{"cp-1.yaml", "# a comment\n" + machine, false},
		{"cp-1.yaml", machine + "  hostname: other\n", true},
		{"cp-2.yaml", strings.ReplaceAll(machine, "cp-1", "cp-2"), true},
		{"cluster.yaml", strings.Replace(configsCluster, "/dev/sda", "/dev/sdb", 1), true},
		{"patch.yaml", "cluster: {}\n", true},
		{"own.yaml", "cluster: {}\n", true},
		{"secrets.age", "y", true},
		{"secrets.next.age", "y", true},
	} {
		cache, edited := &schema.LoadCache{}, maps.Clone(base)
		edited[c.file] = &fstest.MapFile{Data: []byte(c.text)}
		old, _ := schema.Load(identifiedTree{base, &sync.Map{}}, []string{"."}, schema.Cached(cache))
		proposed, problems := schema.Load(identifiedTree{edited, &sync.Map{}}, []string{"."}, schema.Cached(cache))
		require.Empty(t, problems)
		require.Equal(t, c.changed, validate.ChangedClusters(old, proposed)["prod"], c.file)
		require.True(t, validate.ChangedClusters(nil, proposed)["prod"])
	}
}
