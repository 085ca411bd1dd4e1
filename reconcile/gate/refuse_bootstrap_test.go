package gate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRefuseBootstrap_Rebuild(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Attempt)
		says   string
	}{
		"signed":             {func(*Attempt) {}, "^$"},
		"unsigned":           {func(a *Attempt) { a.Action.Operation = "" }, "already bootstrapped"},
		"a spent signature":  {func(a *Attempt) { a.State.Operations[0].Sent = map[string]int{"bootstrap": 1} }, "already bootstrapped"},
		"beside an etcd":     {func(a *Attempt) { a.Etcd = threeVoters() }, "already running"},
		"another one's data": {func(a *Attempt) { a.Objection = "cp-3 has etcd data" }, "cp-3 has etcd data"},
		"an unsigned retry": {func(a *Attempt) {
			a.Action.Operation = ""
			a.State.Bootstrap = &clusterstate.BootstrapRecord{Machine: "cp-2", UUID: "u2", Rebuild: true}
		}, "only a signed operation"},
	} {
		a := allowed(core.ActBootstrap)
		a.Action.Operation = "digest"
		a.State.Operations = []*clusterstate.OperationState{{Digest: "digest", Phase: clusterstate.OperationRunning, AcceptedAt: time.Unix(2, 0)}}
		a.State.Bootstrap = &clusterstate.BootstrapRecord{Machine: "cp-1", UUID: "u1", Done: time.Unix(1, 0)}
		test.change(&a)
		require.Regexp(t, test.says, display.Text(refuseBootstrap(a)), name)
	}
}
