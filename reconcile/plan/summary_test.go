package plan_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
)

func TestPlan_NamesAnUnfinishedBase(t *testing.T) {
	base := newRepository(t)
	changed := base.copy()
	changed.spec(live)
	old, _ := base.fleet()
	for r, summary := range map[*repository]string{
		base:    "the applied commit is unfinished",
		changed: "the applied commit is unfinished; 5 machines change without a reboot",
	} {
		fleet, _ := r.fleet()
		change := plan.Change{Base: old, Proposed: fleet, Unfinished: map[string]string{"prod": "commit abc is held"}}
		report, err := plan.Of(t.Context(), change, plan.Options{})
		require.NoError(t, err)
		require.True(t, report.Changes)
		require.Equal(t, summary, report.Summary)
		for _, write := range []func(io.Writer) error{report.WriteBrief, report.WriteMarkdown} {
			require.Regexp(t, `commit abc is held.*ichor status`, text(t, write))
			require.NotRegexp(t, `nothing would change|unchanged`, text(t, write))
		}
	}
}
