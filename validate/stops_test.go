package validate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/rulefleet"
)

func TestStops(t *testing.T) {
	a := Finding{Rule: "x", Severity: Error, Cluster: "a"}
	none := Finding{Rule: "x", Severity: Error}
	warning := Finding{Rule: "x", Severity: Warning, Cluster: "b"}
	held := Finding{Rule: RuleApprovalCap, Severity: Error, Cluster: "b"}
	document := Finding{Rule: RuleNotYet, Severity: Error, Cluster: "b"}
	policy := Finding{Rule: RuleNotYet, Severity: Error}

	s := Stops([]Finding{a, warning, held, document, policy})
	require.Equal(t, []Finding{a}, s.Of("a"))
	require.Empty(t, s.Of("b"), "a warning, a held approval and a refused document stop nothing")
	require.Equal(t, []Finding{held}, s.Held)
	require.Equal(t, []Finding{document, policy}, s.Documents)
	require.Empty(t, s.All)

	s = Stops([]Finding{a, none})
	require.Equal(t, []Finding{a, none}, s.Of("a"))
	require.Equal(t, []Finding{none}, s.Of("b"), "what belongs to none stops all")
	require.Empty(t, Stops(nil).Of("a"))
}

func TestADocumentThatNothingActsOnStopsNothing(t *testing.T) {
	engine, err := New()
	require.NoError(t, err)
	f := rulefleet.Parse(t, `cluster prod
		machine prod/cp-1 controlplane approved
		machine prod/cp-2 controlplane approved
		machine prod/cp-3 controlplane approved
		backup prod/hourly
		backup nowhere/hourly
		remove prod/cp-1
		remove prod/cp-1`)
	findings := engine.Check(rulefleet.Parse(t, `cluster prod
		machine prod/cp-1 controlplane approved
		machine prod/cp-2 controlplane approved
		machine prod/cp-3 controlplane approved`), f)
	findings = append(findings, FromProblems([]schema.Problem{{Kind: schema.KindBackup, Message: "bad"}})...)
	rules := map[string]bool{}
	for _, finding := range findings {
		rules[finding.Rule] = true
	}
	require.Equal(t, map[string]bool{"cluster-exists": true, "control-plane-count": true, "unique-name": true, RuleSchema: true}, rules)
	s := Stops(findings, schema.KindBackup, schema.KindOperation)
	require.Empty(t, s.All)
	require.Empty(t, s.Clusters)
	require.Len(t, s.Documents, len(findings))

	s = Stops(findings)
	require.Empty(t, s.Documents, "where every kind is acted on, each finding counts")
	require.NotEmpty(t, s.Of("prod"))
	require.Empty(t, Stops(FromProblems([]schema.Problem{{Kind: schema.KindPolicyTest, Message: "bad"}})).All, "a test stops nothing")
}
