package plan_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
)

func TestPlan_SharedDiffsChangeNoText(t *testing.T) {
	base := newRepository(t)
	for n := 3; n <= 6; n++ {
		base.machine(fmt.Sprint("w-", n), "worker", 20+n)
	}
	r := base.copy()
	r.seal("clusters/prod/site.age", "machine: {nodeAnnotations: {example.com/site: private-value}}")
	r.spec("  patches: {all: [{file: site.age}, {inline: {machine: {certSANs: [talos.example.com]}}}]}\n")
	r.edit("clusters/prod/machines/w-5.yaml", "10.0.0.25", "10.0.0.35")
	old, _ := base.fleet()
	proposed, _ := r.fleet()
	planned := func(share bool) *plan.Report {
		report, err := plan.Of(t.Context(), plan.Change{Base: old, Proposed: proposed},
			plan.Options{Now: time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC), Identities: r.identities, ShareDiffs: share})
		require.NoError(t, err)
		return report
	}
	own, shared := planned(false), planned(true)
	require.Equal(t, text(t, own.WriteText), text(t, shared.WriteText))
	require.Equal(t, text(t, own.WriteMarkdown), text(t, shared.WriteMarkdown))
	require.NotContains(t, text(t, own.WriteJSON), "private-value")

	distinct := map[string]bool{}
	for n, m := range own.Clusters[0].Machines {
		require.Contains(t, m.Diff, "- "+m.Address+"\n", "by default, each machine has its own diff")
		distinct[shared.Clusters[0].Machines[n].Diff] = true
	}
	require.Less(t, len(distinct), len(own.Clusters[0].Machines))
}
