//go:build !unit

package main

import (
	"archive/zip"
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/cmd/ichor/internal/operate/diagnose"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

const diagnosisCanary = "canary-7f3a9c1e5b"

// diagnosisBench has no agent, state or Kubernetes API. The API server of cp-1 has an unknown flag,
// w-1 and w-2 (Talos 1.12) are in maintenance mode, and w-3 is off.
type diagnosisBench struct {
	t       *testing.T
	dir     string
	farm    *talossim.Farm
	key     fleettest.Key
	secrets []string
}

func newDiagnosisBench(t *testing.T) *diagnosisBench {
	tier.Integration(t)
	t.Parallel()
	farm, err := talossim.Start(t.Context(), talossim.Options{Dir: t.TempDir(), First: "127.0.63.1", ControlPlanes: 1, TimeScale: 40,
		Nodes: []talossim.NodeSpec{{Name: "w-1"}, {Name: "w-2", TalosVersion: "v1.12.11"}, {Name: "w-3"}}})
	require.NoError(t, err)
	t.Cleanup(func() { farm.Close() })
	require.NoError(t, farm.Node("w-3").PowerOff())
	bundle := fleettest.Bundle()
	b := &diagnosisBench{t: t, dir: t.TempDir(), farm: farm, key: fleettest.NewKey()}
	b.secrets = append(bundle.Scalars(), diagnosisCanary, base64.RawStdEncoding.EncodeToString([]byte(diagnosisCanary))[:20])
	files := map[string]string{
		"key":             b.key.String(),
		"recipients.txt":  b.key.Recipient().String(),
		"secrets.age":     b.key.EncryptBundle(bundle),
		"secret.yaml.age": b.key.Encrypt("machine: {nodeAnnotations: {example.com/key: " + diagnosisCanary + "}}\n"),
		"cluster.yaml": fleettest.Cluster("prod", fleettest.ID(bundle), "127.0.63.1", 1) +
			"  patches: {all: [{file: secret.yaml.age}], controlPlane: [{inline: {cluster: {apiServer: {extraArgs: {event-tll: 3h}}}}}]}\n",
	}
	for n, node := range farm.Nodes() {
		files[node.Name()+".yaml"] = fleettest.Machine("prod", node.Name(), node.Address(), node.UUID(), fleettest.Approved(n))
	}
	for name, text := range files {
		require.NoError(t, os.WriteFile(b.path(name), []byte(text), 0o600))
	}

	fleet, _ := cli.LoadTree(b.dir)
	rendered, err := access.Render(fleet, "", "cp-1", []string{b.path("key")})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	client, target := talos.NewClient(bundle, talos.ClientOptions{}), talos.Target{Name: "cp-1", Endpoint: "127.0.63.1", ControlPlane: true}
	defer client.Close()
	b.await(func() bool { return client.Observe(ctx, target).Stage == "maintenance" })
	session, err := client.DialMaintenance(ctx, target, "")
	require.NoError(t, err)
	require.NoError(t, session.ApplyConfig(ctx, talos.ApplyRequest{Config: rendered.Bytes, Mode: talos.ApplyNoReboot}))
	session.Close()
	b.await(func() bool { return client.Observe(ctx, target).Etcd.Service == "Preparing" })
	session, err = client.Dial(ctx, target, secretbundle.RoleAdmin)
	require.NoError(t, err)
	defer session.Close()
	require.NoError(t, session.Bootstrap(ctx))
	b.await(func() bool {
		seen := client.Observe(ctx, target)
		return seen.Stage == "running" && seen.Etcd.Members != nil && len(seen.StaticPods) > 0 && seen.StaticPods[0].Restarts >= 3
	})
	return b
}

func (b *diagnosisBench) path(name string) string { return filepath.Join(b.dir, name) }

func (b *diagnosisBench) await(condition func() bool) {
	b.t.Helper()
	require.Eventually(b.t, condition, 5*time.Minute, 100*time.Millisecond)
}

func (b *diagnosisBench) execute(ctx context.Context, out, errText io.Writer, args ...string) int {
	a := &cli.App{Terminal: &cli.Terminal{In: strings.NewReader(""), Out: out, Err: errText}, Clock: clock.RealClock{}, Getenv: func(string) string { return "" }}
	return root.Execute(ctx, a, append(args, "--fleet", b.dir, "--age-identity", b.path("key")))
}

// run checks the exit code, and that nothing unsafe is printed.
func (b *diagnosisBench) run(t *testing.T, code int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errText bytes.Buffer
	require.Equal(t, code, b.execute(t.Context(), &out, &errText, args...), errText.String())
	b.requireSafe(t, out.String()+errText.String())
	return out.String(), errText.String()
}

func (b *diagnosisBench) requireSafe(t *testing.T, text string) {
	t.Helper()
	for _, secret := range b.secrets {
		require.NotContains(t, text, secret)
	}
	require.NotContains(t, text, "\x1b")
}

func TestDiagnosis(t *testing.T) {
	b := newDiagnosisBench(t)
	cp := b.farm.Node("cp-1")
	logs := []string{"etcd", "kubelet", "kernel", "kube-scheduler"}
	for _, log := range logs {
		// The padding puts the secret across two chunks, and across two records of a container's log.
		require.NoError(t, cp.WriteLog(log, strings.Repeat(".", 16<<10-5)+diagnosisCanary))
		for _, secret := range b.secrets[:len(b.secrets)-1] {
			require.NoError(t, cp.WriteLog(log, "planted \x1b[2J"+secret))
		}
		require.NoError(t, cp.WriteLog(log, "encoded "+base64.StdEncoding.EncodeToString([]byte(diagnosisCanary))))
	}

	t.Run("logs", func(t *testing.T) {
		for _, log := range logs {
			out, _ := b.run(t, cli.ExitOK, "node", "logs", "cp-1", log, "--tail", "-1")
			require.Contains(t, out, "....(hidden)\n", log)
			require.Contains(t, out, "planted (hidden)\n", log)
			for tail, lines := range map[string]int{"0": 0, "2": 2} {
				out, _ = b.run(t, cli.ExitOK, "node", "logs", "cp-1", log, "--tail", tail)
				require.Equal(t, lines, strings.Count(out, "\n"), log)
			}
		}
		out, _ := b.run(t, cli.ExitOK, "node", "logs", "cp-1", "kube-apiserver", "--previous")
		require.Contains(t, out, "unknown flag: --event-tll")
		b.await(func() bool { // The container runs for a moment after each restart.
			var out bytes.Buffer
			b.execute(t.Context(), &out, io.Discard, "node", "logs", "cp-1")
			return strings.Contains(out.String(), "unknown flag: --event-tll")
		})
		_, hint := b.run(t, cli.ExitCannot, "node", "logs", "cp-1", "etdc")
		require.Regexp(t, "no log named etdc\n.* etcd, kernel, kube-apiserver", hint)
	})

	t.Run("follow", func(t *testing.T) {
		for _, log := range logs {
			ctx, cancel := context.WithCancel(t.Context())
			r, w := io.Pipe()
			code := make(chan int, 1)
			go func() {
				code <- b.execute(ctx, w, io.Discard, "node", "logs", "cp-1", log, "--tail", "1", "--follow")
				w.Close()
			}()
			lines := bufio.NewScanner(r)
			require.True(t, lines.Scan())
			require.NoError(t, cp.WriteLog(log, "later "+diagnosisCanary))
			for !strings.HasSuffix(lines.Text(), "later (hidden)") {
				require.True(t, lines.Scan())
				require.NotContains(t, lines.Text(), "planted")
			}
			cancel()
			io.Copy(io.Discard, r)
			require.Equal(t, cli.ExitOK, <-code)
		}
	})

	t.Run("describe", func(t *testing.T) {
		var out string
		b.await(func() bool { // The container runs for a moment after each restart.
			var printed bytes.Buffer
			b.execute(t.Context(), &printed, &printed, "node", "describe", "cp-1")
			out = printed.String()
			return strings.Contains(out, "'ichor node logs cp-1 kube-apiserver --cluster prod'")
		})
		b.requireSafe(t, out)
		for _, want := range []string{`etcd +Running`, `/dev/sda +20`, `EPHEMERAL +ready`, `eth0 +up +127.0.63.1/24`, `(?s)Unavailable:.*Node conditions: `} {
			require.Regexp(t, want, out)
		}
		out, _ = b.run(t, cli.ExitOK, "node", "describe", "cp-1", "-o", "json")
		var d diagnose.Description
		require.NoError(t, json.Unmarshal([]byte(out), &d))
		require.Len(t, d.StaticPods, 3)
		require.Equal(t, d.Etcd.ID, d.Etcd.Members[0].ID)
	})

	t.Run("maintenance mode and a dead machine", func(t *testing.T) {
		out, _ := b.run(t, cli.ExitOK, "node", "logs", "w-1")
		require.Contains(t, out, "Kernel command line: (hidden)")
		_, message := b.run(t, cli.ExitCannot, "node", "logs", "w-2")
		require.Contains(t, message, "only from v1.13 on")
		out, _ = b.run(t, cli.ExitOK, "node", "describe", "w-2")
		require.Regexp(t, "(?s)maintenance, Talos v1.12.11.*/dev/sda", out)
		_, message = b.run(t, cli.ExitCannot, "node", "pcap", "w-1", "--out", b.path("none.pcap"))
		require.Contains(t, message, "maintenance mode")
		for _, verb := range []string{"logs", "describe"} {
			_, message = b.run(t, cli.ExitCannot, "node", verb, "w-3")
			require.Regexp(t, "cannot reach w-3 at 127.0.63.4:50000.*\n.*power", message)
		}
	})

	t.Run("pcap", func(t *testing.T) {
		file := b.path("cp-1.pcap")
		b.run(t, cli.ExitOK, "node", "pcap", "cp-1", "--count", "3", "--duration", "5m", "--out", file)
		b.run(t, cli.ExitNo, "node", "pcap", "cp-1", "--out", file)
		_, hint := b.run(t, cli.ExitCannot, "node", "pcap", "cp-1", "-i", "eth7", "--out", b.path("none.pcap"))
		require.Contains(t, hint, "one of: eth0")
		require.NoFileExists(t, b.path("none.pcap"))
		info, err := os.Stat(file)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
		require.EqualValues(t, 24+3*(16+54), info.Size())

		tier.Need(t, "tcpdump")
		filter, err := exec.Command("tcpdump", "-dd", "-y", "EN10MB", "tcp").Output()
		require.NoError(t, err)
		capture, _ := b.run(t, cli.ExitOK, "node", "pcap", "cp-1", "--count", "1", "--duration", "5m", "--bpf", string(filter), "--out", b.path("tcp.pcap"))
		require.Empty(t, capture)
		for name, packets := range map[string]int{file: 3, b.path("tcp.pcap"): 1} {
			data, err := os.ReadFile(name)
			require.NoError(t, err)
			tcpdump := exec.Command("tcpdump", "-nr", "-")
			tcpdump.Stdin = bytes.NewReader(data)
			out, err := tcpdump.Output()
			require.NoError(t, err)
			require.Equal(t, packets, strings.Count(string(out), "IP 127.0.63.1.40001 > 192.0.2.1.6443"), string(out))
		}
	})

	t.Run("support", func(t *testing.T) {
		out, _ := b.run(t, cli.ExitOK, "support", "prod", "--out", b.path("support"), "--state", "file://"+b.path("missing"))
		require.Contains(t, out, "3 of 4 machines responded")
		data, err := os.ReadFile(b.path("support"))
		require.NoError(t, err)
		data, encrypted, err := b.key.Identities.Open("support", data)
		require.NoError(t, err)
		require.True(t, encrypted)
		archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		require.NoError(t, err)
		files := map[string]string{}
		for _, file := range archive.File {
			r, err := file.Open()
			require.NoError(t, err)
			text, err := io.ReadAll(r)
			require.NoError(t, err)
			b.requireSafe(t, file.Name+string(text))
			files[file.Name] = string(text)
		}
		require.Contains(t, files["machines/cp-1/logs/etcd.log"], "planted (hidden)")
		require.Contains(t, files["machines/cp-1/config.yaml"], "example.com/key: (hidden")
		require.Contains(t, files["machines/cp-1/resources/disks.yaml"], "/dev/sda")
		require.Contains(t, files["machines/w-2/describe.json"], `"maintenance"`)
		require.NotContains(t, files, "machines/cp-1/config.diff")
		require.Regexp(t, "^machines/w-2/logs: .*\nmachines/w-3: cannot reach .*\nstatus.json .*\n$", files["errors.txt"])
		require.True(t, slices.ContainsFunc(archive.File, func(f *zip.File) bool {
			return strings.Contains(f.Name, "kube-apiserver") && strings.Contains(files[f.Name], "unknown flag")
		}))
	})

	t.Run("a value that only the machine has", func(t *testing.T) {
		require.NoError(t, os.WriteFile(b.path("secret.yaml.age"), []byte(b.key.Encrypt("machine: {nodeAnnotations: {example.com/key: newer-value}}")), 0o600))
		out, _ := b.run(t, cli.ExitOK, "node", "logs", "cp-1", "etcd", "--tail", "-1")
		require.Contains(t, out, "....(hidden)\n")
	})

	t.Run("a patch that cannot be decrypted", func(t *testing.T) {
		require.NoError(t, os.WriteFile(b.path("secret.yaml.age"), []byte(fleettest.NewKey().Encrypt("{}")), 0o600))
		_, message := b.run(t, cli.ExitCannot, "node", "logs", "cp-1", "etcd")
		require.Contains(t, message, "could not be hidden")
	})
}
