package statuscmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestStatus_CAExpiry(t *testing.T) {
	status := status.StatusOf(&clusterstate.State{Cluster: clusterstate.ClusterIdentity{ID: "id"}, Authorities: clusterstate.Authorities{
		"etcd": {SHA256: "e", NotAfter: time.Date(2036, 1, 2, 3, 4, 5, 0, time.UTC)},
		"os":   {SHA256: "o", NotAfter: time.Date(2027, 5, 6, 0, 0, 0, 0, time.UTC)},
	}}, nil)
	var out strings.Builder
	PrintCluster(&cli.App{Verbose: true, Terminal: &cli.Terminal{Out: &out}}, status)
	require.Contains(t, out.String(), "\n  CA expiry: os 2027-05-06, etcd 2036-01-02\n")

	encoded, err := json.Marshal(status)
	require.NoError(t, err)
	require.Contains(t, string(encoded), `"cas":[{"name":"os","sha256":"o","expiresAt":"2027-05-06T00:00:00Z"},`)
}
