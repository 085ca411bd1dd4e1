package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
)

// local runs a command in the checkout with the age identity.
func (r *restorable) local(args ...string) result {
	r.t.Helper()
	return r.ichorIn(r.checked, append(args, "--age-identity", r.path("age.key"))...)
}

func (r *restorable) succeeds(got result) result {
	r.t.Helper()
	require.Zero(r.t, got.code, "%s%s", got.out, got.err)
	return got
}

// merge commits the checkout's changes and pushes them.
func (r *restorable) merge() {
	r.repo.Git("-C", r.checked, "add", "--all")
	r.repo.Git("-C", r.checked, "commit", "--quiet", "--message", "secrets")
	r.repo.Git("-C", r.checked, "push", "--quiet")
}

// talosctlWith calls both machines directly, with a talosconfig that the flags issue.
func (r *restorable) talosctlWith(flags ...string) (errs []error) {
	r.succeeds(r.local(append([]string{"talosconfig", "prod", "--out", r.path("talosconfig")}, flags...)...))
	for _, node := range r.farm.Nodes() {
		errs = append(errs, r.talosctl(r.t.Context(), "version", "-e", node.Address(), "-n", node.Address()))
	}
	return errs
}

func (r *restorable) wipeAll(bundle *secretbundle.Bundle) {
	client := talos.NewClient(bundle, talos.ClientOptions{})
	defer client.Close()
	for _, node := range r.farm.Nodes() {
		target := talos.Target{Name: node.Name(), Endpoint: node.Address()}
		await(r.t, "maintenance mode", func(ctx context.Context) error {
			if client.Observe(ctx, target).Mode == talos.ModeMaintenance {
				return nil
			}
			session, err := client.Dial(ctx, target, secretbundle.RoleAdmin)
			if err != nil {
				return err
			}
			defer session.Close()
			return fmt.Errorf("reset: %v", session.Reset(ctx, talos.ResetRequest{Partitions: []string{"EPHEMERAL", "STATE"}, Reboot: true}))
		})
	}
}

// nextBundle decrypts the next bundle in the checkout.
func (r *restorable) nextBundle() *secretbundle.Bundle {
	data, err := os.ReadFile(filepath.Join(r.checked, clusterDir, "secrets.next.age"))
	require.NoError(r.t, err)
	plain, _, err := r.identity.Identities.Open("secrets.next.age", data)
	require.NoError(r.t, err)
	bundle, err := secretbundle.Load(plain)
	require.NoError(r.t, err)
	return bundle
}

// requireOnlyClientCA checks the CAs that the controller manager and the scheduler accept.
func (r *restorable) requireOnlyClientCA(bundle *secretbundle.Bundle) {
	r.t.Helper()
	var configMap struct{ Data map[string]string }
	require.NoError(r.t, r.with("cp-1", func(ctx context.Context, c *clientv3.Client) error {
		found, err := c.Get(ctx, "/registry/configmaps/kube-system/extension-apiserver-authentication")
		if err != nil || found.Count == 0 {
			return err
		}
		return json.Unmarshal(found.Kvs[0].Value, &configMap)
	}))
	require.Equal(r.t, string(bundle.KubernetesCA()), configMap.Data["client-ca-file"])
}

func TestLong_Rotation_BothCAsThenTotalLoss(t *testing.T) {
	tier.Program(t, "talosctl")
	t.Parallel()
	w := newWorld(t, "127.0.191.1", 1, 1)
	w.files[clusterDir+"/recipients.txt"] = w.identity.Recipient().String() + "\n"
	w.files[clusterDir+"/patches/kubelet.yaml"] = "machine: {kubelet: {extraConfig: {serverTLSBootstrap: true}}}\n"
	w.files[clusterDir+"/patches/approver.yaml"] = fmt.Sprintf("cluster: {inlineManifests: [{name: approver, contents: %q}]}\n", fleettest.Approver)
	w.change(clusterDir+"/cluster.yaml", "patches: {all: [", "patches: {controlPlane: [{file: patches/approver.yaml}], all: [{file: patches/kubelet.yaml}, ")
	r := withBackups(w)
	r.put("/registry/kept")
	finish := append([]string{"secrets", "rotate", "--finish"}, r.stateArguments()...)
	rotate := []string{"run-op", "ca-rotation", "--cluster", "prod", "--follow", "--confirm"}

	r.succeeds(r.local("secrets", "rotate", "talos", "--cluster", "prod"))
	r.merge()
	require.Equal(t, []error{nil, nil}, r.talosctlWith())
	require.Contains(t, r.local(finish...).err, "do not use the new Talos CA yet")
	require.NotZero(t, r.handIn(append(rotate, "prd")...).code)
	got := r.succeeds(r.handIn(append(rotate, "prod")...))
	t.Log(got.out)
	require.Contains(t, got.out, "Completed: rotated the Talos CA on 2 machines")
	// With TLS 1.3 a refused client may see a broken pipe before it reads the server's alert.
	await(t, "the alert of each machine", func(context.Context) error {
		for _, err := range r.talosctlWith("--next-ca=false") {
			require.Error(t, err, "the old CA is still accepted")
			if !strings.Contains(err.Error(), "tls: unknown certificate authority") {
				return err
			}
		}
		return nil
	})
	require.Equal(t, []error{nil, nil}, r.talosctlWith("--next-ca"))
	require.Equal(t, []error{nil, nil}, r.talosctlWith(), "without a flag, the CA in use is chosen")
	require.Contains(t, r.statusText().out, "ichor secrets rotate --finish --cluster prod")
	// Without the state, a restore plan learns from the machines that the next bundle is in use.
	planRestore := []string{"restore", "--live", "--dry-run", "--repo", r.checked, "--s3-credentials", r.path("s3.yaml"), "--local-data-loss", "accepted", "--snapshot"}
	got = r.local(append(planRestore, r.older.Name)...)
	require.Contains(t, got.out+got.err, "from before a rotation of the Talos CA")
	r.succeeds(r.local(append(planRestore, "latest")...))
	secrets := r.nextBundle().Scalars()
	r.succeeds(r.local(finish...))
	r.merge()

	r.succeeds(r.local("secrets", "rotate", "kubernetes"))
	r.merge()
	r.awaitState("the next bundle", readyAt(r.repo.Tip("main")))
	got = r.succeeds(r.handIn(append(rotate, "prod")...))
	t.Log(got.out)
	require.Contains(t, got.out, "Completed: rotated the Kubernetes CA on 2 machines")
	require.Empty(t, r.disruptions())
	next := r.nextBundle()
	r.requireOnlyClientCA(next)

	// The machines and the state are lost before the rotation is finished in Git.
	r.agent.stop(syscall.SIGTERM)
	r.wipeAll(next)
	recoverCluster := []string{"restore", "--recover-cluster", "--fleet", ".", "--cluster", "prod", "--confirm", "prod", "--s3-credentials", r.path("s3.yaml"),
		"--trust-maintenance-network", "127.0.191.0/24", "--time-scale", fmt.Sprint(timeScale)}
	require.Contains(t, r.local(append(recoverCluster, "--snapshot", r.older.Name)...).err, "from before a rotation of the Talos CA and the Kubernetes CA")
	require.Contains(t, r.succeeds(r.local(recoverCluster...)).err, "Using the Kubernetes CA of the next secrets bundle, according to the newest snapshot")
	found, _ := r.holds("cp-1", "/registry/kept")
	require.Len(t, found, 1)
	r.succeeds(r.local("backup", "verify", r.older.Name, "--s3-credentials", r.path("s3.yaml")))

	r.wipeAll(next)
	r.succeeds(r.local(append(recoverCluster, "--snapshot", r.older.Name, "--accept-older")...))
	r.requireOnlyClientCA(next)

	r.folder = r.path("new-state")
	require.NoError(t, os.Mkdir(r.folder, 0o700))
	agent := r.startAgent("two")
	r.awaitState("the new CAs", func(s *clusterstate.State) error {
		if cp := s.Machines["cp-1"]; cp == nil || !readout.Of(cp.Ready).Status || s.Rotation != nil || s.Cluster.CAs["kubernetes"] != next.CAs()["kubernetes"] {
			return fmt.Errorf("%+v: %+v", readout.Of(s.Ready), cp)
		}
		return nil
	})
	for _, secret := range append(secrets, next.Scalars()...) {
		require.NotContains(t, r.printed.String()+r.agent.log.String()+agent.log.String(), secret)
	}
}
