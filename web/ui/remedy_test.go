package ui

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
)

func TestPages_ShowRemedy(t *testing.T) {
	rolledBack := healthy("prod", 1)
	rolledBack.Ready, rolledBack.Reason = false, "StateRolledBack"
	rolledBack.Backups[0].Ready, rolledBack.Backups[0].Reason = false, "DestinationUnusable"
	setStatus(xslices.Find(rolledBack.Machines, func(m status.MachineStatus) bool { return m.Name == "w-1" }), "NeedsApproval", "it was wiped")
	blocked := upgrading("staging")
	blocked.Reason, blocked.Upgrade.Reason = "DrainFailed", "DrainFailed"
	rolledBack.Assess()
	blocked.Assess()
	f := newFixture(rolledBack, blocked, failing("edge"), healthy("fine", 1))
	for url, want := range map[string]string{
		"/clusters/prod":                     "What to do: review it, then run: ichor state accept prod",
		"/clusters/prod/machines/w-1":        "ichor approve w-1 --cluster prod --push",
		"/clusters/prod/backups":             "ichor check --cluster prod",
		"/clusters/staging":                  "ichor node retry w-2 --cluster staging",
		"/clusters/edge/machines/w-1":        "Talos v1.13.7 is desired What to do:",
		"/clusters/edge/operations/remove-1": "What to do: use a key listed in the allowed signers",
	} {
		require.Contains(t, f.get(t, url).text(), want, url)
	}
	require.NotContains(t, f.get(t, "/clusters/fine").text(), "What to do")
}

func TestRemedy_OmitsForgedNames(t *testing.T) {
	remedies := remediesFor(&status.ClusterStatus{Name: "a; reboot"}, "--all", reason.Status.Of("NeedsApproval"), diag.None)
	require.Contains(t, remedy.Sentence(remedies), "'ichor approve MACHINE --cluster CLUSTER --push'")
}

// The agent refuses to adopt a machine with a ForeignConfig, because it already manages it.
func TestAdopt_OfferedWhereTheAgentAcceptsIt(t *testing.T) {
	c := healthy("prod", 1)
	for name, want := range map[string]bool{"Adopting": true, "ManagedElsewhere": true, "ForeignConfig": false} {
		setStatus(&c.Machines[0], name, "")
		require.Equal(t, want, actionByID("adopt").appliesTo(subject{cluster: &c, machine: &c.Machines[0]}), name)
	}
}

func TestPages_WarnOfAStoppedAgent(t *testing.T) {
	c := healthy("prod", 1)
	c.Freshness.Observed = true
	c.Freshness.AgentDown = true
	c.Assess()
	require.Contains(t, newFixture(c).get(t, "/clusters/prod").text(), "the agent is down")
}
