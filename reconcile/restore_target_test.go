package reconcile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
)

func TestRestore_SignedTarget(t *testing.T) {
	for name, test := range map[string]struct {
		target, own     string
		unhealthy       bool
		holder, refusal string
	}{
		"a follower":                   {target: "cp-3", holder: "cp-2"},
		"the leader is not the holder": {target: "cp-2", holder: "cp-1"},
		"the agent's machine":          {target: "cp-3", own: "cp-3", holder: "cp-2"},
		"all are wiped":                {target: "cp-3", own: "cp-1", unhealthy: true},
		"the agent would reboot":       {target: "cp-3", own: "cp-1", refusal: "the agent runs on cp-1"},
		"the agent would be wiped":     {target: "cp-3", own: "cp-3", unhealthy: true, refusal: "the agent runs on it"},
		"not a control plane":          {target: "w-1", refusal: "not one of the control planes"},
	} {
		t.Run(name, func(t *testing.T) {
			s := restorable()
			s.Spec.EtcdRestore.Target, s.In.NodeName = test.target, test.own
			if test.unhealthy {
				change(s, "cp-2", func(seen *Seen) { seen.Etcd.ServiceHealthy = talos.No })
			}
			if test.refusal != "" {
				require.Contains(t, s.RefuseRestore(), test.refusal)
				refuse, _ := ops.RefuseRestore(s)
				require.Equal(t, test.unhealthy, refuse == "", "an unhealthy etcd is waited for first")
				return
			}
			require.Empty(t, s.RefuseRestore())
			way, _ := s.Way()
			require.Equal(t, []string{test.target, test.holder}, []string{way.Target, way.Holder})
		})
	}
}

func TestRestore_SignedTargetIsNeverReplaced(t *testing.T) {
	m := &recovery.Marker{Machines: []recovery.Machine{{Name: "cp-1"}, {Name: "cp-2"}}, Target: "cp-1"}
	require.NoError(t, ops.SettleTarget(m, "cp-1", "cp-2", nil))
	require.ErrorContains(t, ops.SettleTarget(m, "cp-1", "cp-1", nil), "--target cp-2")
}
