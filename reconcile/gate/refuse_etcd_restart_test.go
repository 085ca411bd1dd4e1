package gate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRefuse_ConfigThatRestartsEtcd(t *testing.T) {
	failing := func(a *Attempt) {
		a.State.Machines = map[string]*clusterstate.MachineState{"cp-2": {Unhealthy: &clusterstate.Unhealthy{}}}
	}
	for name, test := range map[string]struct {
		change  func(*Attempt)
		refusal string
	}{
		"all members are healthy":  {func(*Attempt) {}, ""},
		"another member is down":   {func(a *Attempt) { a.Etcd.Joined["cp-3"] = false }, "quorum is 2"},
		"there are two voters":     {func(a *Attempt) { a.Etcd.Members = a.Etcd.Members[:2] }, "quorum is 2"},
		"the members are unknown":  {func(a *Attempt) { a.Etcd = core.EtcdView{} }, "cannot check etcd's quorum"},
		"its own etcd has stopped": {func(a *Attempt) { a.Etcd = core.EtcdView{Stopped: map[string]bool{"cp-2": true}} }, ""},
		"it fails, without quorum": {func(a *Attempt) { failing(a); a.Etcd = core.EtcdView{Lost: true} }, ""},
		"it fails, but still votes": {func(a *Attempt) {
			failing(a)
			a.Etcd.Joined["cp-3"] = false
		}, "quorum is 2"},
	} {
		for _, kind := range []core.ActionKind{core.ActTry, core.ActConfirm} {
			t.Run(name+"/"+string(kind), func(t *testing.T) {
				a := allowed(kind)
				test.change(&a)
				require.NoError(t, Refuse(a), "another config needs no quorum")
				a.RestartsEtcd = true
				if test.refusal == "" {
					require.NoError(t, Refuse(a))
					return
				}
				require.ErrorContains(t, Refuse(a), test.refusal)
			})
		}
	}
}
