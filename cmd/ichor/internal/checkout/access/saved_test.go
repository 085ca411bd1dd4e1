package access

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/fleettest"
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
		fleet, _ := FleetsIn(tree, []string{test.saved}).Of(test.cluster)
		require.Len(t, fleet.Clusters, test.clusters, "%+v", test)
	}
}
