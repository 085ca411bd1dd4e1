package validate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/rulefleet"
)

func TestCheck_StricterRulesRefuseOnlyNewMistakes(t *testing.T) {
	engine, err := NewForOnce()
	require.NoError(t, err)
	const clean = "cluster prod id=1f3a9c0d2b4e6f78"
	ignoring := rulefleet.Parse(t, clean)
	ignoring.Clusters[0].Spec.Rollout.Workloads = &schema.WorkloadsSpec{Ignore: []string{"Deployment shop/web"}}
	for rule, mistaken := range map[string]*schema.Fleet{
		"allow-delete-of-another": rulefleet.Parse(t, clean+" allow-delete-of=test"),
		"parallel-workers":        rulefleet.Parse(t, clean+" parallel=4"),
		"unique-cluster-id":       rulefleet.Parse(t, clean+"\ncluster test id=1f3a9c0d2b4e6f78"),
		"workload-ignore":         ignoring,
	} {
		for base, want := range map[*schema.Fleet]Severity{nil: Error, rulefleet.Parse(t, clean): Error, mistaken: Warning} {
			findings := engine.Check(base, mistaken)
			require.NotEmpty(t, findings, rule)
			for _, f := range findings {
				require.Equal(t, rule, f.Rule)
				require.Equal(t, want, f.Severity, rule)
				require.True(t, f.Tolerated(), rule)
			}
		}
	}
}

func TestCheck_SharedBundleCanBeAllowed(t *testing.T) {
	engine, err := NewForOnce()
	require.NoError(t, err)
	fleet := rulefleet.Parse(t, "cluster prod id=1f3a9c0d2b4e6f78\ncluster test id=1f3a9c0d2b4e6f78")
	fleet.Clusters[1].Metadata.Annotations = map[string]string{schema.AnnotationAllowChange: "unique-cluster-id"}
	require.Empty(t, engine.Check(nil, fleet))
}

func TestCheck_PoliciesSeeTheImpliedRebootPolicy(t *testing.T) {
	engine, err := NewForOnce()
	require.NoError(t, err)
	for settings, want := range map[string]string{"": "automatic", "window=0_2_*_*_SAT": "window", "window=0_2_*_*_SAT reboots=automatic": "automatic"} {
		fleet := rulefleet.Parse(t, "cluster prod "+settings)
		rule := schema.Rule{Name: "policy-is", Scope: "cluster", Expr: "false", Message: "self.spec.rollout.reboots"}
		fleet.Policies = []*schema.Policy{{Spec: schema.PolicySpec{Rules: []schema.Rule{rule}}}}
		findings := engine.Check(nil, fleet)
		require.Len(t, findings, 1, settings)
		require.Equal(t, want, findings[0].Message, settings)
	}
}
