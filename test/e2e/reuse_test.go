package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// A worker moves to its second disk and becomes the only control plane.
func TestLong_ReuseMachine(t *testing.T) {
	tier.Program(t, "ssh-keygen")
	tier.Program(t, "talosctl")
	t.Parallel()
	l := newLaptop(newMachines(t, talossim.Options{Nodes: []talossim.NodeSpec{
		{Name: "cp-1", Address: "127.0.218.1", Role: talossim.ControlPlane},
		{Name: "m-2", Address: "127.0.218.2", Role: talossim.ControlPlane, Disks: []talossim.DiskSpec{{DevPath: "/dev/sda"}, {DevPath: "/dev/sdb"}}},
	}}))
	second := l.farm.Node("m-2")
	l.run(0, `mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
ichor init fleet --cluster prod --control-plane cp-1=127.0.218.1 --worker m-2=127.0.218.2 --install-disk /dev/sda --approve --backup-to nas --save-config --commit
cd fleet; ichor apply --yes`)

	const erase = "ichor node remove m-2 --via-state --erase-system-disk --then reboot --confirm m-2 --yes --follow"
	out := l.run(3, "cd fleet; echo '  install: {disk: /dev/sdc}' >> clusters/prod/machines/m-2.yaml; git commit -qam typo; ichor apply --yes")
	require.Contains(t, out, "--erase-system-disk")
	require.Contains(t, l.run(1, "cd fleet; "+erase), "m-2 has no disk that its config in Git selects")
	out = l.run(0, "cd fleet; git revert --no-edit HEAD; ichor apply --yes; "+erase)
	require.Contains(t, out, "its system disk is erased")

	// Git has no removal, so only the two separate commits make the new role valid.
	l.run(0, `cd fleet; file=clusters/prod/machines/m-2.yaml
git rm -q $file; git commit -qm delete
ichor discover m-2=127.0.218.2 --cluster prod --role controlplane > $file
echo '  install: {disk: /dev/sdb}' >> $file
ichor approve m-2 --yes; git add -A; git commit -qm add`)
	require.Contains(t, l.run(1, "cd fleet; ichor plan --base HEAD~2"), "role-immutable", "a merge may squash them")
	out = l.run(3, "cd fleet; ichor apply --yes")
	require.Contains(t, out, "ichor node remove cp-1")
	require.Contains(t, l.run(0, `cd fleet; ichor talosconfig prod --out ~/talosconfig
talosctl --talosconfig ~/talosconfig -e 127.0.218.2 -n 127.0.218.2 get systemdisk -o yaml`), "/dev/sdb")

	l.run(3, `cd fleet; sed -i 's#https://127.0.218.1:#https://127.0.218.2:#' clusters/prod/cluster.yaml
cat > clusters/prod/issuer.yaml <<EOF
cluster:
  apiServer:
    certSANs: [127.0.218.1]
    extraArgs: {service-account-issuer: 'https://127.0.218.1:6443', api-audiences: 'https://127.0.218.1:6443'}
EOF
echo '  patches: {controlPlane: [{file: issuer.yaml}]}' >> clusters/prod/cluster.yaml
git add -A; git commit -qm endpoint; ichor apply --yes`)
	require.Equal(t, second.Address(), second.Config().K8sClusterConfig().ClusterEndpoint().Hostname())
	l.run(0, "cd fleet; ichor node remove cp-1 --then reboot --confirm cp-1 --yes --follow")
	require.Regexp(t, `(?s)Healthy: 1 of 1.*sync: success`, l.run(0, "cd fleet; git rm -q clusters/prod/machines/cp-1.yaml; git commit -qm delete; ichor apply --yes"))
}
