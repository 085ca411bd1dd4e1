package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/schema"
)

func TestForecastRestore_MixedEtcd(t *testing.T) {
	for name, test := range map[string]struct {
		agent          string
		unhealthy      bool
		holder, refuse string
	}{
		"agent outside":                  {holder: "cp-2"},
		"agent on a newer member":        {agent: "cp-2", holder: "cp-1"},
		"agent on the oldest":            {agent: "cp-3", holder: "cp-2"},
		"all wiped":                      {unhealthy: true},
		"all wiped, agent on the oldest": {agent: "cp-3", unhealthy: true, refuse: "only cp-3 has the oldest etcd"},
	} {
		t.Run(name, func(t *testing.T) {
			s := restorable()
			for machine, version := range map[string]string{"cp-1": "v1.14.1", "cp-2": "v1.14.1", "cp-3": "v1.13.6"} {
				change(s, machine, func(seen *Seen) {
					if seen.TalosVersion = version; test.unhealthy {
						seen.Etcd.Members = nil
					}
				})
			}
			in := *s.In
			in.State, in.NodeName = s.Next, test.agent
			forecast := ops.ForecastRestore(in, *s.Spec.EtcdRestore, nil)
			require.Equal(t, []string{"cp-3", test.holder}, []string{forecast.Target, forecast.Holder})
			require.Equal(t, test.refuse == "", forecast.Refuse == "", forecast.Refuse)
			require.Contains(t, forecast.Refuse, test.refuse)
		})
	}
}

func TestDescribeRestore_NewerStorageVersion(t *testing.T) {
	s := restorable()
	change(s, "cp-2", func(seen *Seen) { seen.TalosVersion = "v1.13.6" })
	op := &schema.TalosOperation{Spec: s.Spec}
	op.Spec.Kind, op.Spec.ClusterRef.Name = schema.OperationEtcdRestore, "prod"
	plan := ops.DescribeRestore(s.In.Cluster, s.Next, op, RestoreKnown{Seen: s.In.Seen, StorageVersion: "3.7.0"})
	require.Contains(t, strings.Join(plan.Blockers, "\n"), "storage version v3.7")
}
