package plan_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_RotatedBackupCredentials(t *testing.T) {
	base := newRepository(t)
	base.seal("clusters/prod/s3.age", "accessKeyID: a\nsecretAccessKey: old\n")
	base.write("clusters/prod/backup.yaml", `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {s3: {endpoint: "https://s3.example.com", bucket: etcd-backups, credentials: {file: s3.age}}}
`)
	r := base.copy()
	require.False(t, r.planned(base, nil).Changes)
	r.seal("clusters/prod/s3.age", "accessKeyID: a\nsecretAccessKey: new\n")
	report := r.planned(base, nil)
	require.True(t, report.Changes)
	require.Contains(t, text(t, report.WriteText), "the new content of s3.age")
}
