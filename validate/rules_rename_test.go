package validate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/rulefleet"
)

func TestClusterRename(t *testing.T) {
	const (
		before  = "cluster lab id=same\nmachine lab/cp-1 controlplane approved uuid=aa"
		allowed = "cluster lab id=same allow-delete\nmachine lab/cp-1 controlplane approved uuid=aa"
		renamed = "cluster prod id=same\nmachine prod/cp-1 controlplane approved uuid=aa"
		another = "cluster prod id=other\nmachine prod/cp-1 controlplane approved uuid=aa"
	)
	engine, err := New()
	require.NoError(t, err)
	refusals := func(old, proposed, rule string) (messages []string) {
		for _, f := range engine.Check(rulefleet.Parse(t, old), rulefleet.Parse(t, proposed)) {
			if f.Severity == Error && (rule == "" || f.Rule == rule) {
				messages = append(messages, f.Message)
			}
		}
		return messages
	}
	for _, c := range []struct{ old, proposed, want string }{
		{before, renamed, "^cluster lab cannot be renamed to prod in one change.*allow-delete: lab.*'ichor cluster adopt prod'"},
		{allowed, renamed, "^cluster lab cannot be renamed to prod in one change"},
		{before, another, "^cp-1 cannot move"},
		{before, "cluster lab id=same\n" + renamed, "^cp-1 cannot move"},
	} {
		messages := refusals(c.old, c.proposed, "cluster-ref-immutable")
		require.Len(t, messages, 2, "both clusters refuse it")
		for _, message := range messages {
			require.Regexp(t, c.want, message)
		}
	}
	// The steps in the message are accepted.
	require.Empty(t, refusals(before, allowed, ""))
	require.Empty(t, refusals(allowed, "", ""))
	require.Empty(t, refusals("", renamed, ""))
}
