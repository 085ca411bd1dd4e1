package access

import (
	"io/fs"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
)

func TestFleets_PreferTheSavedPaths(t *testing.T) {
	tree := fstest.MapFS{
		"infra/prod.yaml": {Data: []byte(fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1))},
		"other/lab.yaml":  {Data: []byte(fleettest.Cluster("lab", "2f3a9c0d2b4e6f78", "10.0.1.10", 1))},
	}
	for _, test := range []struct {
		saved, cluster string
		clusters       int
	}{{"infra", "prod", 1}, {"infra", "", 1}, {"infra", "lab", 2}, {"of-another-repository", "prod", 2}} {
		fleet, _ := FleetsIn(tree, Scope{Paths: []string{test.saved}}).Of(test.cluster)
		require.Len(t, fleet.Clusters, test.clusters, "%+v", test)
	}
}

// openedFiles records the files that are read from a commit.
type openedFiles struct {
	fstest.MapFS
	names sync.Map
}

func (t *openedFiles) Open(name string) (fs.File, error) {
	t.names.Store(name, true)
	return t.MapFS.Open(name)
}

func (t *openedFiles) ContentID(name string) string {
	if file := t.MapFS[name]; file != nil {
		return string(file.Data)
	}
	return ""
}

func machineOf(cluster, name string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte("apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosMachine\nmetadata: {name: " + name +
		"}\nspec: {clusterRef: {name: " + cluster + "}, role: worker, endpoint: 10.0.0.9, uuid: 4c4c4544-0039-3510-8052-b4c04f4e0001}\n")}
}

func TestFleets_ReadOnlyWhatTheScopeNames(t *testing.T) {
	tree := &openedFiles{MapFS: fstest.MapFS{
		"prod/cluster.yaml":  {Data: []byte(fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1))},
		"elsewhere/one.yaml": machineOf("prod", "plain"),
		"elsewhere/two.yaml": machineOf(`"\x70rod"`, "escaped"),
		"lab/cluster.yaml":   {Data: []byte(fleettest.Cluster("lab", "2f3a9c0d2b4e6f78", "10.0.1.10", 1))},
		"lab/machine.yaml":   machineOf("lab", "other"),
		"unnamed.yaml":       {Data: []byte(fleettest.Cluster("edge", "3f3a9c0d2b4e6f78", "10.0.2.10", 1) + "  rollout: {after: {cluster: lab, soak: 1h}}\n")},
	}}
	fleets := FleetsIn(tree, Scope{Clusters: []string{"prod", "edge"}})
	outline, _ := fleets.Outline("prod")
	require.NotNil(t, outline.Cluster("prod"))
	tree.names.Range(func(name, _ any) bool {
		require.Equal(t, "prod/cluster.yaml", name)
		return true
	})

	prod, _ := fleets.Of("prod")
	require.Len(t, prod.MachinesOf("prod"), 2, "a machine can be in any file, and can spell its cluster in any way")
	require.Nil(t, prod.Cluster("lab"))

	edge, _ := fleets.Outline("edge")
	require.NotNil(t, edge.Cluster("edge"))
	require.Len(t, edge.MachinesOf("lab"), 1, "the cluster that it waits for")
}
