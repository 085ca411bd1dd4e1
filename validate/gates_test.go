package validate

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

func TestGates_ReportPosition(t *testing.T) {
	const cluster = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: prod}
spec:
  rollout:
    gates:
    - name: db
      resource: {apiVersion: apps/v1, kind: StatefulSet}
      expr: >-
        %s
  id: %q
  endpoint: https://10.0.0.9:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  controlPlane: {count: 1}
  secrets: {file: secrets.age}
  install: {disk: /dev/sda}
`
	engine, hundred := newEngine(t), "["+strings.Repeat("1,", 100)+"]"
	for expr, want := range map[string]string{
		"self.status.?readyReplicas.orValue(0) == self.spec.replicas": "^$",
		"self.status.ready":         "^$",
		"self.a &&\n        sefl.b": "^11:9 prod gate db: .*sefl.*self",
		"self.a = 1":                "^10:16 .*use == instead of =",
		"size(self)":                "^10:9 .*must have type bool",
		fmt.Sprintf("%s.map(a, %[1]s.map(b, %[1]s.map(c, self.up))).size() > 0", hundred): "^10:9 .*costs at least",
	} {
		fleet, problems := schema.Load(fstest.MapFS{"cluster.yaml": {Data: fmt.Appendf(nil, cluster, expr, schema.ClusterID("prod"))}}, []string{"."})
		require.Empty(t, problems)
		got := ""
		for _, f := range engine.Check(nil, fleet) {
			if f.Rule == RuleGate {
				got += fmt.Sprintf("%d:%d %s %s", f.Line, f.Column, f.Cluster, f.Message)
			}
		}
		require.Regexp(t, want, got, expr)
	}
}
