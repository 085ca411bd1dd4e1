package operation

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/schema"
)

func TestASentenceNamesEverythingThatItsSignerAnswersFor(t *testing.T) {
	const uuid = "4c4c4544-0039-3510-8052-b4c04f4e3733"
	w1 := schema.MachineRef{Name: "w-1", UUID: uuid}
	digest := strings.Repeat("a", 64)
	no := false
	node := func(n schema.NodeOperation) schema.OperationSpec {
		n.MachineRef = w1
		return schema.OperationSpec{Node: &n}
	}
	for want, spec := range map[string]schema.OperationSpec{
		"reboots w-1 (" + uuid + ") of prod":                                                                             node(schema.NodeOperation{Action: "reboot"}),
		"shuts down w-1 (" + uuid + ") of prod":                                                                          node(schema.NodeOperation{Action: "shutdown"}),
		"restarts the service kubelet on w-1 (" + uuid + ") of prod":                                                     node(schema.NodeOperation{Action: "restart-service", Service: "kubelet"}),
		"defragments the etcd database of w-1 (" + uuid + ") of prod, unless it is the leader":                           node(schema.NodeOperation{Action: "etcd-defrag"}),
		"defragments the etcd database of w-1 (" + uuid + ") of prod, even if it is the leader":                          node(schema.NodeOperation{Action: "etcd-defrag", AllowLeader: true}),
		"transfers etcd leadership away from w-1 (" + uuid + ") of prod":                                                 node(schema.NodeOperation{Action: "etcd-forfeit-leadership"}),
		"removes w-1 (" + uuid + ") of prod from the cluster, wipes it, and powers it off":                               node(schema.NodeOperation{Action: "remove"}),
		"removes w-1 (" + uuid + ") of prod from the cluster, wipes it, and reboots it":                                  node(schema.NodeOperation{Action: "remove", Then: "reboot"}),
		"removes w-1 (" + uuid + ") of prod from the cluster without touching it, because it is permanently off":         node(schema.NodeOperation{Action: "remove", Gone: true}),
		"takes an etcd snapshot of prod for the backup etcd":                                                             {EtcdBackup: &schema.EtcdBackupOperation{BackupRef: schema.NameRef{Name: "etcd"}}},
		"lets Ichor change w-1 (" + uuid + ") of prod, which it did not configure":                                       {Adopt: &schema.MachineOperation{MachineRef: w1}},
		"allows a new, empty etcd for prod to be bootstrapped on w-1 (" + uuid + "), even if the cluster has run before": {Bootstrap: &schema.BootstrapOperation{MachineRef: w1}},
		"resumes the operation x (digest " + digest + ") of prod from pause 2":                                           {Resume: &schema.ResumeOperation{Operation: "x", Digest: digest, Pause: 2}},
		"cancels the operation x (digest " + digest + ") of prod":                                                        {Cancel: &schema.CancelOperation{Operation: "x", Digest: digest}},
		"restores the snapshot s (sha256 " + digest + ") of the backup etcd into prod, discarding everything written since; the control planes are cp-1 (" + uuid +
			"), cp-2 (" + uuid + "); permanently off: cp-3 (" + uuid + "); local volumes on the control planes may be erased; revisions are not bumped, so clients may see them go back; the snapshot need not be listed in the index": {
			EtcdRestore: &schema.RestoreOperation{BackupRef: schema.NameRef{Name: "etcd"}, Snapshot: schema.SnapshotRef{Name: "s", SHA256: digest},
				ControlPlanes: map[string]string{"cp-2": uuid, "cp-1": uuid}, Without: map[string]string{"cp-3": uuid}, LocalDataLoss: "accepted",
				RevisionBump: &no, AcceptUnlisted: true}},
	} {
		spec.ClusterRef.Name = "prod"
		require.Equal(t, want, spec.Summary())
	}
}

func TestALineWithoutPowerSaysWhy(t *testing.T) {
	line := func(text string) string {
		_, signer := newKey(t, "ed25519")
		return text + " " + string(ssh.MarshalAuthorizedKey(signer.PublicKey()))
	}
	revoked := line("")
	signers, err := ParseAllowedSigners("allowed", []byte(line("git@example.com")+line(`alice@example.com namespaces="ichor-*@prod"`)+
		line(`bob@example.com namespaces="git"`)+`carol@example.com namespaces="ichor-*"`+revoked))
	require.NoError(t, err)
	require.NoError(t, signers.Revoke("revoked", []byte(revoked)))
	said := signers.Powerless("prod", "staging")
	require.Len(t, said, 3)
	require.Regexp(t, `^line 1 \(git@example.com, SHA256:.*\) grants no permissions: it has no namespaces=, which allows commits but not operations`, said[0])
	require.Regexp(t, `^line 3 \(bob@example.com, .*grants no permissions: its namespaces="git" match neither`, said[1])
	require.Regexp(t, `^line 4 \(carol@example.com, .*grants no permissions: its key is revoked`, said[2])
	require.Regexp(t, "^line 2 .*match neither", signers.Powerless("staging")[1])
}
