package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
)

func (w *world) talosctl(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "talosctl", args...)
	cmd.Dir, cmd.Env = w.dir, []string{"HOME=" + w.dir, "TALOSCONFIG=" + w.path("talosconfig")}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("talosctl %s: %w: %s", args[0], err, out)
	}
	return nil
}

// createWithTalosctl sets up the cluster without Ichor.
func (w *world) createWithTalosctl() {
	t := w.t
	w.writeFile("secrets.yaml", string(w.plain))
	require.NoError(t, w.talosctl(t.Context(), "gen", "config", "prod", "https://"+w.first+":6443", "--with-secrets", "secrets.yaml",
		"--install-image", "ghcr.io/siderolabs/installer:v1.13.6", "--additional-sans", "talos.example.com",
		"--config-patch", `machine: {sysctls: {vm.swappiness: "10"}, env: {UPSTREAM: `+w.patch+`}}`,
		"--config-patch-control-plane", `cluster: {apiServer: {admissionControl: {$patch: delete}}}`,
		"--config-patch-worker", `machine: {kubelet: {extraConfig: {maxPods: 200}}}`))
	require.NoError(t, w.talosctl(t.Context(), "config", "endpoint", w.first))
	for _, node := range w.farm.Nodes() {
		await(t, "the first config", func(ctx context.Context) error {
			return w.talosctl(ctx, "apply-config", "--insecure", "-n", node.Address(), "-f", string(node.Role())+".yaml",
				"-p", "{apiVersion: v1alpha1, kind: HostnameConfig, auto: off, hostname: "+node.Name()+"}",
				"-p", "machine: {nodeLabels: {rack: "+node.Name()+"}}")
		})
	}
	w.bootstrapWithTalosctl()
}

// bootstrapWithTalosctl returns once all machines, which have their configs, are ready.
func (w *world) bootstrapWithTalosctl() {
	t := w.t
	await(t, "the bootstrap", func(ctx context.Context) error { return w.talosctl(ctx, "bootstrap", "-n", w.first) })
	client := talos.NewClient(w.bundle, talos.ClientOptions{})
	defer client.Close()
	for _, node := range w.farm.Nodes() {
		await(t, "a ready node", func(ctx context.Context) error {
			o := client.Observe(ctx, talos.Target{Name: node.Name(), Endpoint: node.Address()})
			if !o.Ready || o.Stage != "running" || o.NodeReady != fact.Yes || len(o.Discovery) != len(w.farm.Nodes()) {
				return fmt.Errorf("%s is %s with %d members: %v %s", node.Name(), o.Stage, len(o.Discovery), o.Unmet, o.Problem)
			}
			return nil
		})
	}
}

// importWithTopf imports the same nodes with topf files that describe a part of their configs.
func (w *world) importWithTopf() {
	t := w.t
	settings := "clusterName: prod\nclusterEndpoint: https://" + w.first + ":6443\nnodes:\n"
	for _, node := range w.farm.Nodes() {
		settings += fmt.Sprintf("- {host: %s, ip: %s, data: {rack: %[1]s}}\n", node.Name(), node.Address())
	}
	require.NoError(t, os.MkdirAll(w.path("topf", "all"), 0o700))
	w.writeFile("topf/topf.yaml", settings)
	w.writeFile("topf/all/rack.yaml.tpl", "machine:\n  nodeLabels:\n    rack: {{ .Node.Data.rack }}\n")
	w.writeFile("topf/all/env.yaml", "machine: {env: {UPSTREAM: ref+vault://upstream}}\n")
	imported := w.ichor("import", "topf", "topf/topf.yaml", "--talosconfig", "talosconfig", "--out", "moved", "--recipient", w.identity.Recipient().String())
	require.Zero(t, imported.code, imported.err)
	require.Contains(t, imported.out, "3 machines (3 approved)")
	patch, err := os.ReadFile(w.path("moved", "clusters", "prod", "patches", "all", "rack.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(patch), "rack: ${{ values.rack }}")

	plan := w.ichorIn(w.path("moved"), "plan", "--live", "--age-identity", w.path("age.key"))
	require.Zero(t, plan.code, plan.err)
	require.Contains(t, plan.out, "cluster prod: 3 machines are unchanged\n  - backup prod is new")
}

func TestImportCluster_CreatedWithTalosctl(t *testing.T) {
	tier.Program(t, "talosctl")
	t.Parallel()
	w := newWorld(t, "127.0.163.1", 1, 2)
	w.createWithTalosctl()
	boots := func() (ids []string) {
		for _, node := range w.farm.Nodes() {
			ids = append(ids, node.BootID())
		}
		return ids
	}
	before, changes := boots(), w.changes()

	imported := w.ichor("import", "cluster", "--talosconfig", "talosconfig", "--out", "fleet", "--recipient", w.identity.Recipient().String())
	require.Zero(t, imported.code, imported.err)
	require.Contains(t, imported.out, "3 machines (3 approved)")
	require.NotContains(t, imported.err, "note:")
	require.Contains(t, imported.err, "Ichor will take control")
	require.Equal(t, changes, w.changes(), "an import only reads")

	plan := w.ichorIn(w.path("fleet"), "plan", "--live", "--age-identity", w.path("age.key"))
	require.Zero(t, plan.code, plan.err)
	require.Contains(t, plan.out, "cluster prod: 3 machines are unchanged\n  - backup prod is new")

	w.importWithTopf()

	observed := w.ichor("import", "cluster", "--talosconfig", "talosconfig", "--out", "observed", "--recipient", w.identity.Recipient().String(),
		"--observe", "--backup-to", "backups")
	require.Contains(t, observed.err, "ichor apply --age-identity FILE --backup-root "+w.path("backups"))
	for _, args := range [][]string{{"init"}, {"add", "."}, {"-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "-m", "import"}} {
		w.repo.Git(append([]string{"-C", w.path("observed")}, args...)...)
	}
	observed = w.ichorIn(w.path("observed"), "apply", "--age-identity", w.path("age.key"), "--backup-root", w.path("backups"),
		"--state", "file://"+w.path("observed-state"), "--time-scale", fmt.Sprint(timeScale))
	require.Zero(t, observed.code, "%s%s", observed.out, observed.err)
	snapshots, err := filepath.Glob(w.path("backups", "*", "etcd-*.snapshot.age"))
	require.NoError(t, err)
	require.NotEmpty(t, snapshots)
	require.Equal(t, changes, w.changes(), "observe mode only reads")

	files := gittest.Files{}
	require.NoError(t, fs.WalkDir(os.DirFS(w.path("fleet")), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(w.path("fleet", name))
		require.NotContains(t, string(text), w.patch, name)
		files[name] = string(text)
		return err
	}))
	w.repo = gittest.New(t)
	w.git = gittest.HTTP(t, w.repo, gittest.HTTPOptions{})
	commit := w.repo.Commit(files)
	w.startAgent("a")
	state := w.awaitState("the imported cluster is Ready", readyAt(commit))
	for _, node := range w.farm.Nodes() {
		require.True(t, state.Machines[node.Name()].Managed, node.Name())
	}
	require.True(t, state.Bootstrap.Adopted)
	require.Equal(t, before, boots())
}
