package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_SaysWhatHappensToTheEndpoint(t *testing.T) {
	const vip = "{inline: {apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.0.0.9, link: eth0}}"
	notes := func(endpoint, patch string) string {
		base := newRepository(t)
		base.edit("clusters/prod/cluster.yaml", "10.0.0.9", endpoint)
		r := base.copy()
		base.spec("  patches: {controlPlane: [" + vip + "]}\n")
		r.spec("  patches: {controlPlane: [" + vip + ", {inline: " + patch + "}]}\n")
		return strings.Join(r.planned(base, nil).Clusters[0].Notes, "\n")
	}
	const flag = "{cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}}"
	require.Contains(t, notes("10.0.0.9", flag), "the holder of the virtual IP 10.0.0.9 goes last")
	require.Contains(t, notes("10.0.0.12", flag), "only cp-2 serves the cluster's endpoint")
	require.NotContains(t, notes("10.0.0.9", "{machine: {sysctls: {a: b}}}"), "virtual IP")

	const quota = "{cluster: {etcd: {extraArgs: {quota-backend-bytes: '4294967296'}}}}"
	require.Contains(t, notes("10.0.0.9", quota), "if etcd has an alarm, a control plane that restarts cannot hold the virtual IP 10.0.0.9")
	require.NotContains(t, notes("10.0.0.12", quota), "virtual IP")
	require.NotContains(t, notes("10.0.0.9", "{cluster: {etcd: {extraArgs: {election-timeout: '2000'}}}}"), "alarm")
}
