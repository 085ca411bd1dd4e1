package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/reconcile/internal/decidetest"
	"ichor.maesh.dev/reconcile/internal/ops"
)

func TestEveryFailurePastTheMarkerEndsWithTheCommandThatEndsItByHand(t *testing.T) {
	s := decidetest.Restorable()
	const command = "ichor restore --recover-cluster --cluster prod --backup hourly --snapshot etcd-20261129T100000Z.snapshot.age --state s3://ichor/prod"
	for _, why := range []string{
		"after 1h1m0s it still waits (1h0m0s is its limit): cp-2 doesn't answer", "cp-1 was told to leave etcd 8 times and has not: unhealthy cluster",
		"the recovery on cp-1 came to nothing 3 times", "it can't be cancelled any more", errRestoreLost.Error(), errRestoreOld.Error(),
		"another process drives this restore, and this one has stopped",
	} {
		w, r := &worker{agent: &Agent{scrubber: scrub.New()}}, &restoration{order: RestoreOrder{Spec: *s.Spec.EtcdRestore}}
		w.keepRestore(r, RestoreView{Problem: why, Marked: true}, *s.In)
		require.True(t, strings.HasPrefix(r.view.Problem, why), r.view.Problem)
		require.True(t, strings.HasSuffix(r.view.Problem, "; resume it, or stop this agent and finish it with: "+command), r.view.Problem)

		w.keepRestore(r, RestoreView{Problem: why}, *s.In)
		s.Op.Marked, r.view.Digest = false, s.Op.Digest
		s.In.Restore = r.view
		require.Equal(t, ops.NothingChanged+why, ops.NextRestore(s).Pause, "before the marker")
	}
}
