package validate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/rulefleet"
)

func TestARuleThatWouldFailLaterFailsTheChangeThatBringsIt(t *testing.T) {
	objects := "cluster a\nmachine a/m"
	policies := func(expr string) map[string]string {
		return map[string]string{"p.yaml": policyOf("p", "name: r\nscope: machine\nexpr: \""+expr+"\"\nmessage: \"'m'\"")}
	}
	old := rulefleet.Parse(t, objects)
	for name, c := range map[string]struct{ expr, want string }{
		"on a machine that is new": {"oldSelf.value().spec.role == self.spec.role",
			"the rule r would fail if every object were new: TalosMachine m is rejected because the rule's expr could not be evaluated"},
		"where something was there before": {"oldMachines.size() == 0 || oldMachines[5].spec.approved",
			"the rule r would fail if every object were unchanged: TalosMachine m is rejected because the rule's expr could not be evaluated"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, base := range []*schema.Fleet{nil, old} {
				findings := newEngine(t).Check(base, withPolicies(t, rulefleet.Parse(t, objects), policies(c.expr)))
				require.Len(t, findings, 1)
				if findings[0].Rule == RulePolicy {
					require.Contains(t, findings[0].Message, c.want)
					require.Equal(t, "p.yaml", findings[0].File)
					require.Len(t, Stops(findings).All, 1)
				} else {
					require.Contains(t, findings[0].Message, "could not be evaluated", "it failed already")
				}
			}
			before := withPolicies(t, rulefleet.Parse(t, objects), policies(c.expr))
			require.NotContains(t, rulesOf(newEngine(t).Check(before, before)), RulePolicy, "what was there before is not tried again")
		})
	}
	good := policies("oldSelf.?spec.role.orValue(self.spec.role) == self.spec.role")
	require.Empty(t, newEngine(t).Check(old, withPolicies(t, rulefleet.Parse(t, objects), good)))
}

func rulesOf(findings []Finding) []string {
	var names []string
	for _, f := range findings {
		names = append(names, f.Rule)
	}
	return names
}

func TestANewRuleThatIsAskedOfNothingIsAWarning(t *testing.T) {
	with := func() *schema.Fleet {
		return withPolicies(t, rulefleet.Parse(t, "cluster a"), map[string]string{"p.yaml": policyOf("p", isHA)})
	}
	findings := newEngine(t).Check(rulefleet.Parse(t, "cluster a"), with())
	require.Len(t, findings, 1)
	require.Equal(t, Warning, findings[0].Severity)
	require.Contains(t, findings[0].String(), "p.yaml:6:11: warning: policy: the new rule prod-is-ha applies to nothing: no TalosCluster")
	require.Empty(t, newEngine(t).Check(with(), with()))
	require.Empty(t, newEngine(t).Check(nil, with()), "without a base nobody knows that it is new")
}

func TestARuleThatGoesWithWhatItForbadeIsAWarning(t *testing.T) {
	labelled := func(count string, policies map[string]string) *schema.Fleet {
		f := withPolicies(t, rulefleet.Parse(t, "cluster a count="+count), policies)
		f.Clusters[0].Metadata.Labels = map[string]string{"tier": "prod"}
		return f
	}
	ha := map[string]string{"p.yaml": policyOf("p", isHA)}
	findings := newEngine(t).Check(labelled("3", ha), labelled("1", nil))
	require.Len(t, findings, 1)
	require.Equal(t, "clusters/a/cluster.yaml:1:1: warning: prod-is-ha: this violates the previous version of the rule: a needs three control planes; "+
		"change the rule first, and the object in a later change", findings[0].String())
	require.Empty(t, newEngine(t).Check(labelled("3", ha), labelled("3", nil)), "a rule may go")
	findings = newEngine(t).Check(labelled("3", ha), labelled("1", ha))
	require.Len(t, findings, 1)
	require.Equal(t, Error, findings[0].Severity)
}
