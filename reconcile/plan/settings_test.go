package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_LeadsWithSettings(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.seal("clusters/prod/secret.age", "{machine: {sysctls: {kernel.domainname: c4n}}, cluster: {extraManifests: ['https://example.com/canary.yaml']}}")
	r.spec(`  patches:
    all: [{inline: {machine: {sysctls: {vm.swappiness: "7"}}}}, {file: secret.age}]
    controlPlane: [{inline: {cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}}}]
`)
	report := r.planned(base, r.identities)
	printed := text(t, report.WriteText)
	settings, _, _ := strings.Cut(printed, "  1. ")
	require.Regexp(t, `settings of cp-1, .*w-2:\n    cluster.extraManifests is set\n    machine.sysctls.kernel.domainname is set\n    machine.sysctls.vm.swappiness: 7\n`, settings)
	require.Regexp(t, `settings of cp-1, cp-2,? (and )?cp-3:\n    cluster.apiServer.extraArgs.event-ttl: 2h\n`, settings)
	require.Equal(t, 1, strings.Count(printed, `vm.swappiness: "7"`), printed)
	require.NotRegexp(t, "canary|c4n", printed+text(t, report.WriteMarkdown)+text(t, report.WriteJSON))
}

func TestPlan_RaisedContract(t *testing.T) {
	base := newRepository(t)
	base.edit("clusters/prod/cluster.yaml", "talosVersion: v1.13.6", "talosVersion: v1.14.1\n  contract: v1.13")
	r := base.copy()
	r.edit("clusters/prod/cluster.yaml", "contract: v1.13", "contract: v1.14")
	printed := text(t, r.planned(base, r.identities).WriteText)
	settings, _, _ := strings.Cut(printed, "  1. ")
	require.Contains(t, settings, "SecurityProfileConfig.workloadIsolation: true\n")
	require.NotRegexp(t, "NotInEffect|UpgradePending", printed)
	require.NotContains(t, settings, "UnattendedInstallConfig")
}
