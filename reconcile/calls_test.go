package reconcile

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCallSpecs_DeclareEveryKind(t *testing.T) {
	source, err := os.ReadFile("../core/action.go")
	require.NoError(t, err)
	kinds := regexp.MustCompile(`ActionKind = "(.*)"`).FindAllSubmatch(source, -1)
	require.Len(t, callSpecs, len(kinds))
	for _, kind := range kinds {
		spec := callSpecs[ActionKind(kind[1])]
		require.Empty(t, spec.missing(), "%s", kind[1])
		k := ActionKind(kind[1])
		require.True(t, k.idempotent() || ownResolvers[k] != nil || signedResolvers[k] != nil, "%s has no resolver", k)
		require.Subset(t, readableFacts, spec.facts, "%s", kind[1])
	}
}

func TestGate_RefusesUndeclaredCall(t *testing.T) {
	// The empty gate would panic if it went on to dial or to write an intent.
	err := (&Gate{}).Do(t.Context(), call{action: Action{Kind: "undeclared", Machine: "cp-1", Lock: lockRollout}})
	require.ErrorIs(t, err, errRefused)

	for want, omit := range map[string]func(*callSpec){
		"lock policy":   func(s *callSpec) { s.lock = 0 },
		"quorum policy": func(s *callSpec) { s.quorum = 0 },
		"facts":         func(s *callSpec) { s.facts = nil },
		"timeout":       func(s *callSpec) { s.timeout = nil },
	} {
		spec := callSpecs[ActShutdown]
		omit(&spec)
		require.Equal(t, want, spec.missing())
	}
}
