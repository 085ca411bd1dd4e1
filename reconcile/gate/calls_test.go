package gate

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
)

func TestCallSpecs_DeclareEveryKind(t *testing.T) {
	source, err := os.ReadFile("../engine/core/action.go")
	require.NoError(t, err)
	kinds := regexp.MustCompile(`ActionKind = "(.*)"`).FindAllSubmatch(source, -1)
	require.Len(t, CallSpecs, len(kinds))
	// The table in package converge resolves these by their owner.
	ownCalls := []core.ActionKind{core.ActFirstConfig, core.ActBootstrap, core.ActReset, core.ActTry, core.ActConfirm, core.ActDeleteKubeProxy}
	for _, kind := range kinds {
		spec := CallSpecs[core.ActionKind(kind[1])]
		require.Empty(t, spec.missing(), "%s", kind[1])
		k := core.ActionKind(kind[1])
		require.True(t, core.Idempotent(k) || slices.Contains(ownCalls, k) || ops.SignedResolvers[k] != nil || upgrade.Resolvers[k] != nil, "%s has no resolver", k)
		require.Subset(t, readableFacts, spec.facts, "%s", kind[1])
	}
}

func TestGate_RefusesUndeclaredCall(t *testing.T) {
	// The empty gate would panic if it went on to dial or to write an intent.
	err := (&Gate{}).Do(t.Context(), Call{Action: core.Action{Kind: "undeclared", Machine: "cp-1", Lock: core.LockRollout}})
	require.ErrorIs(t, err, ErrRefused)

	for want, omit := range map[string]func(*callSpec){
		"lock policy":    func(s *callSpec) { s.lock = 0 },
		"quorum policy":  func(s *callSpec) { s.Quorum = 0 },
		"contract class": func(s *callSpec) { s.class = 0 },
		"facts":          func(s *callSpec) { s.facts = nil },
		"timeout":        func(s *callSpec) { s.timeout = nil },
	} {
		spec := CallSpecs[core.ActShutdown]
		omit(&spec)
		require.Equal(t, want, spec.missing())
	}
}

func TestGate_RefusesChangesInObserveMode(t *testing.T) {
	allowed := []core.ActionKind{core.ActAwaitFirstInstall, core.ActAwaitInstaller, core.ActSettleInstall, core.ActProbeCAs, core.ActUncordon, core.ActPatchStorage}
	cluster := &schema.TalosCluster{Spec: schema.ClusterSpec{Mode: schema.ModeObserve}}
	for kind := range CallSpecs {
		if !slices.Contains(allowed, kind) {
			// The empty gate would panic if it went on to dial or to check its lease.
			err := (&Gate{}).Do(t.Context(), Call{Action: core.Action{Kind: kind}, Cluster: cluster})
			require.ErrorIs(t, err, ErrRefused, kind)
			require.ErrorContains(t, err, "observe mode", kind)
		}
	}
}
