package e2e

import (
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/talossim"
)

// TestLong_Firewall_WithoutEtcdsPort forces in a firewall that is refused, cuts the power, and follows the status.
func TestLong_Firewall_WithoutEtcdsPort(t *testing.T) {
	l, etcd := newThree(t, "127.0.176")
	etcd.put("/registry/saved")
	l.writeFile("fleet/clusters/prod/firewall.yaml", fleettest.FirewallPatch("0.0.0.0/0")+fleettest.ClusterRules("127.0.0.0/8", fleettest.EtcdPeerPort))
	out := l.run(0, `cd fleet; echo '    all: [{file: firewall.yaml}]' >> clusters/prod/cluster.yaml; git add -A; ichor validate; git commit -qm firewall`)
	require.Contains(t, out, "closes TCP port 2380 (etcd)")
	require.Contains(t, l.run(1, "cd fleet; ichor apply --yes"), "allow-change: lost-path")

	l.run(1, `cd fleet; sed -i 's|^  name: prod$|&\n  annotations: {ichor.maesh.dev/allow-change: lost-path}|' clusters/prod/cluster.yaml
git commit -qam force; ichor apply --yes`)
	for _, node := range l.farm.Nodes() {
		require.NoError(t, node.PowerOff())
	}
	for _, node := range l.farm.Nodes() {
		node.PowerOn()
	}
	l.run(0, `cd fleet; until ichor status -o json | grep -q "revert or correct the config of cp-1, cp-2, cp-3, because a firewall"; do sleep 1; done`)

	// Without a quorum a pass takes ten seconds, which a try of the usual scale leaves no time for.
	l.run(0, "cd fleet; git revert --no-edit HEAD HEAD~")
	apply := l.startProcess("apply", []string{"apply", "--yes", "--time-scale", "2", "--fleet", l.path("fleet")}, l.env)
	l.run(0, `cd fleet; until ichor status | grep -q '^ *cp-1 .* true '; do sleep 1; done`)
	etcd.put("/registry/repaired")
	apply.stop(syscall.SIGINT)
	require.True(t, etcd.has("/registry/saved"))
}

// TestLong_Firewall_OnTwoNetworks opens etcd only to a VPN that it does not use, and follows the refusal.
func TestLong_Firewall_OnTwoNetworks(t *testing.T) {
	t.Parallel()
	l := newLaptop(newWorldOf(t, talossim.Options{First: "127.0.178.1", Second: "100.64.0.1", ControlPlanes: 3})).brief()
	l.writeFile("etcd.yaml", "cluster: {etcd: {advertisedSubnets: [127.0.178.0/24]}}\n")
	l.run(0, `ichor init fleet --cluster prod --control-plane cp-1=127.0.178.1 --control-plane cp-2=127.0.178.2 --control-plane cp-3=127.0.178.3 \
  --endpoint https://127.0.178.1:6443 --approve --patch controlplane=`+l.path("etcd.yaml")+` --save-config --commit
cd fleet; ichor apply --yes`)

	l.writeFile("rule.yaml", fleettest.PortRule("100.64.0.0/10", fleettest.EtcdPeerPort))
	out := l.run(1, `cd fleet; cat `+l.path("rule.yaml")+` >> clusters/prod/patches/etcd.yaml; git commit -qam firewall; ichor apply --yes`)
	require.Contains(t, out, "closes TCP port 2380 (etcd) to cp-1, cp-2, cp-3")
	for _, node := range l.farm.Nodes() {
		require.Empty(t, node.Config().NetworkRules().Rules())
	}

	entries := regexp.MustCompile(`add (\{subnet: .*?\}) to the ingress`).FindStringSubmatch(out)
	require.NotNil(t, entries, out)
	l.run(0, `cd fleet; sed -i 's|^ingress: \[|&`+entries[1]+`, |' clusters/prod/patches/etcd.yaml; git commit -qam repair; ichor apply --yes`)
	for _, node := range l.farm.Nodes() {
		require.NoError(t, node.PowerOff())
	}
	for _, node := range l.farm.Nodes() {
		node.PowerOn()
	}
	(&restorable{world: l.world}).put("/registry/after-the-power-cut")
}
