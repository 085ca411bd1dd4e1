package workload_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/kube/workload"
)

func TestPlacement_Permits(t *testing.T) {
	const eitherPool = `affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
  {nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [apps, general]}]}]}}}`
	for _, c := range []struct {
		spec, metadata string
		want           bool
	}{
		{"{}", "pool=apps", true},
		{"nodeSelector: {pool: apps}", "pool=apps", true},
		{"nodeSelector: {pool: apps}", "pool=app", false},
		{"nodeSelector: {gpu: ''}", "gpu=", true},
		{eitherPool, "pool=general", true},
		{eitherPool, "pool=app", false},
		{"{}", "db:NoSchedule", false},
		{"{}", "db:PreferNoSchedule node.kubernetes.io/unschedulable:NoSchedule", true},
		{"tolerations: [{key: for, value: db}]", "for=db:NoExecute", true},
		{"tolerations: [{key: for, value: db}]", "for=web:NoExecute", false},
	} {
		var spec corev1.PodSpec
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.spec), &spec))
		host := workload.NewHost("w-1", strings.Fields(c.metadata))
		require.Equal(t, c.want, workload.PlacementOf(spec).Permits(host), "%s on %s", c.spec, c.metadata)
	}
}
