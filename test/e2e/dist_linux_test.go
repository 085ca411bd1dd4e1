package e2e

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/keptport"
	"ichor.maesh.dev/test/support/s3gateway"
)

var distVersion = flag.String("dist", "", "test the artifacts of this version in dist/")

const checkoutRoot = "../.."

func requireDist(t *testing.T) {
	t.Helper()
	if *distVersion == "" {
		t.Skip("run `make test-dist`")
	}
}

// output runs a command that must succeed, and returns its trimmed standard output.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s%s", out, &stderr)
	return strings.TrimSpace(string(out))
}

func installArchive(t *testing.T) string {
	dir := t.TempDir()
	output(t, "tar", "-C", dir, "-xf", fmt.Sprintf("%s/dist/ichor_%s_linux_%s.tar.gz", checkoutRoot, *distVersion, runtime.GOARCH))
	return filepath.Join(dir, "ichor")
}

// installImage pushes the image to a local registry, and runs a generated workflow's install step.
func installImage(t *testing.T) string {
	address := keptport.Reserve(t)
	registry := exec.CommandContext(t.Context(), checkoutRoot+"/bin/crane", "registry", "serve", "--address", address)
	require.NoError(t, registry.Start())
	t.Cleanup(func() { _ = registry.Wait() })
	await(t, "the registry", func(context.Context) error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	image := output(t, "make", "--silent", "--no-print-directory", "-C", checkoutRoot, "push", "IMAGE="+address+"/ichor", "VERSION="+*distVersion)
	fleet := t.TempDir()
	output(t, "git", "init", "--quiet", fleet)
	output(t, "env", "-C", fleet, "HOME="+t.TempDir(), "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", installArchive(t), "init", "--cluster", "prod",
		"--endpoint", "https://192.0.2.1:6443", "--control-plane", "cp-1=192.0.2.1,4c4c4544-0039-3310-8052-b4c04f4a3258",
		"--ci", "gitlab", "--ci-image", image)
	text, err := os.ReadFile(filepath.Join(fleet, ".gitlab-ci.yml"))
	require.NoError(t, err)
	var workflow struct {
		Ichor struct {
			Variables    map[string]string
			BeforeScript []string `json:"before_script"`
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &workflow))
	dir := t.TempDir()
	return output(t, "env", "-C", dir, "TMPDIR="+dir, "ICHOR_CI_IMAGE="+workflow.Ichor.Variables["ICHOR_CI_IMAGE"],
		"bash", "-ec", workflow.Ichor.BeforeScript[0]+"command -v ichor")
}

func installClone(t *testing.T) string {
	root, err := filepath.Abs(checkoutRoot)
	require.NoError(t, err)
	clone, prefix := t.TempDir(), t.TempDir()
	output(t, "git", "clone", "--quiet", "file://"+root, clone)
	output(t, "make", "-C", clone, "install", "PREFIX="+prefix, "VERSION="+*distVersion)
	require.NoError(t, os.RemoveAll(clone))
	return filepath.Join(prefix, "bin", "ichor")
}

// declareBackup adds a backup with a drill to the files.
func (w *world) declareBackup() {
	w.files[clusterDir+"/s3.age"] = w.seal(fmt.Appendf(nil, "accessKeyID: %s\nsecretAccessKey: %s\n", accessKey, w.s3Secret))
	w.files[clusterDir+"/backup.yaml"] = fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  schedule: "30 %[1]d * * *"
  drill: {schedule: "45 %[1]d * * *"}
  destination: {s3: {endpoint: %q, region: %s, bucket: %s, prefix: %s, addressing: path, credentials: {file: s3.age}}}
`, distantHour(), w.bucket.Endpoint, s3gateway.Region, bucketName, snapshotsAt)
}

// backUp adds a backup to the fleet, and waits until its first snapshot has passed a drill.
func (w *world) backUp() *clusterstate.BackupState {
	w.t.Helper()
	w.declareBackup()
	w.push()
	state := w.awaitState("a drill", backupIs("drilled", func(b *clusterstate.BackupState) bool { return b.Drill != nil })).Backups["hourly"]
	require.True(w.t, state.Drill.Passed, display.Text(state.Drill.Problem))
	return state
}

func TestDistBinariesBackUpACluster(t *testing.T) {
	requireDist(t)
	for name, install := range map[string]func(*testing.T) string{"archive": installArchive, "image": installImage, "clone": installClone} {
		t.Run(name, func(t *testing.T) {
			binary := install(t)
			w := newWorld(t, "127.0.133.1", 1, 1)
			w.program = binary
			require.Contains(t, w.ichor("version").out, "ichor "+*distVersion+" ")
			w.startAgent("one")
			w.awaitState("the cluster Ready", ready)
			snapshot := w.backUp().Snapshots[0]
			got := w.ichor("backup", "verify", "--fleet", w.clone("fleet"), "--age-identity", w.path("age.key"))
			require.Zero(t, got.code, got.err)
			require.Contains(t, got.out, snapshot.Name)
		})
	}
}
