package plan_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestPlan_LiveWithoutBaseListsOnlyUnknownBackups(t *testing.T) {
	r := newRepository(t)
	r.write("clusters/prod/backup.yaml", `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {s3: {endpoint: "https://s3.example.com", bucket: etcd-backups}}
`)
	fleet, _ := r.fleet()
	for want, backups := range []map[string]*clusterstate.BackupState{{"hourly": {}}, nil} {
		report, err := plan.Of(t.Context(), plan.Change{Proposed: fleet}, plan.Options{Now: time.Now(), Identities: r.identities, Look: &plan.Look{
			Nodes: func(*secretbundle.Bundle) plan.Nodes { return silentNodes{} },
			State: func(context.Context, string, *secretbundle.Bundle) (*clusterstate.State, error) {
				return &clusterstate.State{Backups: backups}, nil
			},
		}})
		require.NoError(t, err)
		require.Len(t, report.Clusters[0].Backups, want)
	}
}
