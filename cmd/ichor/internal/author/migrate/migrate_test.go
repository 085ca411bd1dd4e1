package migrate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/test/support/fleettest"
)

const listed = "  patches:\n    all:\n    - file: p.yaml\n"

func TestPrepare_KeepsLayoutAndSplitsByRole(t *testing.T) {
	const patch = `---
# About the patch.
machine:
  sysctls: &shared
    a: "1"   # aligned

  # About the kubelet.
  kubelet:
    extraArgs: *shared
    extraConfig:
      maxPods: ${{ values.level * 100 }}
  network:
    nameservers: ${{ values.dns }}
cluster:
  coreDNS:
    disabled: ${{ values.level > 1 }} # ours
`
	const want = `---
# About the patch.
machine:
  sysctls:
    a: "1"   # aligned
---
# About the kubelet.
apiVersion: v1alpha1
kind: KubeletConfig
extraArgs:
  a: "1" # aligned
config:
  maxPods: ${{ values.level * 100 }}
---
apiVersion: v1alpha1
kind: ResolverConfig
nameservers: '${{ (values.dns).map(a, {"address": a}) }}'
`
	for _, newline := range []string{"\n", "\r\n"} {
		f := newFleet("v1.13", `
  values: {level: 2, dns: [10.0.0.1]}

  patches:
    all:
    - {file: p.yaml, expand: true}
    - when: has(values.dns)
      inline:
        machine: {<<: {nodeLabels: {a: b}}}
        cluster: {proxy: {mode: ipvs}}
`).with("p.yaml", strings.ReplaceAll(patch, "\n", newline))
		_, err := f.migrate(t)
		require.NoError(t, err)
		require.Equal(t, strings.ReplaceAll(want, "\n", newline), f["p.yaml"])
		require.Contains(t, f["p-controlplane.yaml"], "enabled: ${{ !(values.level > 1) }} # ours")
		require.Contains(t, f["cluster.yaml"], `
  values: {level: 2, dns: [10.0.0.1]}

  patches:
    all:
    - file: patches/contract-v1.13.yaml
    - file: patches/contract-v1.13-controlplane.yaml
      when: machine.role == "controlplane"
    - {file: p.yaml, expand: true}
    - file: p-controlplane.yaml
      expand: true
      when: machine.role == "controlplane"
    - when: has(values.dns)
      inline:
        apiVersion: v1alpha1
        kind: KubeNodeConfig
        labels: {a: b}
    - inline:
        apiVersion: v1alpha1
        kind: KubeProxyConfig
        mode: ipvs
      when: machine.role == "controlplane" && (has(values.dns))
`)
		again, err := f.migrate(t)
		require.NoError(t, err)
		require.Empty(t, again.Files)
	}
}

func TestPrepare_OlderContractsNeedNoReboot(t *testing.T) {
	for minor := 3; minor <= 13; minor++ {
		plan, err := newFleet(fmt.Sprintf("v1.%d", minor), "").migrate(t)
		require.NoError(t, err, minor)
		require.Len(t, plan.Differences, 4, "v1.%d: %v", minor, plan.Differences)
		require.NotContains(t, fmt.Sprint(plan.Differences), "reboot", minor)
	}
}

func TestPrepare_EncryptedPatchStaysEncrypted(t *testing.T) {
	f := newFleet("v1.13", "  patches: {all: [{file: p.age}]}\n").
		with("p.age", key.Encrypt("machine: {kubelet: {extraArgs: {a: canary-1}}}\ncluster: {apiServer: {env: {B: canary-2}}}"))
	plan, err := f.migrate(t)
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprint(plan), "canary")
	for _, file := range plan.Files {
		require.NotContains(t, string(file.Old)+string(file.Data), "canary", file.Name)
	}
	for name, value := range map[string]string{"p.age": "canary-1", "p-controlplane.age": "canary-2"} {
		require.True(t, sealed.IsSealed([]byte(f[name])), name)
		require.Contains(t, f.plain(t, name), value)
	}
}

func TestPrepare_AtTheNewContract(t *testing.T) {
	// This is how a section was kept before Ichor did that itself.
	const byHand = "machine: {kubelet: {image: 'r.example/kubelet:v1.36.2'}}\n---\n{apiVersion: v1alpha1, kind: KubeletConfig, $patch: delete}\n"
	f := newFleet("v1.14", listed+"    - file: kubelet.yaml\n").with("p.yaml", "cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}").with("kubelet.yaml", byHand)
	plan, err := f.migrate(t)
	require.NoError(t, err)
	require.Len(t, plan.Files, 2)
	require.Equal(t, "apiVersion: v1alpha1\nkind: KubeAPIServerConfig\nextraArgs: {event-ttl: 2h}\n", f["p.yaml"])
	require.Contains(t, f["cluster.yaml"], "- file: p.yaml\n      when: machine.role == \"controlplane\"\n")
	require.Equal(t, byHand, f["kubelet.yaml"])
}

func TestPrepare_Refusals(t *testing.T) {
	const kubelet = "machine: {kubelet: {extraArgs: {v: '2'}}}"
	patched := func(text string) files { return newFleet("v1.13", listed).with("p.yaml", text) }
	other := strings.Replace(newFleet("v1.13", listed)["cluster.yaml"], "prod", "staging", 1)
	for want, f := range map[string]files{
		"w-1 has talosVersion v1.13.6":                        patched(kubelet).replace("w-1.yaml", "spec:\n", "spec:\n  talosVersion: v1.13.6\n"),
		"p.yaml:1:11: cp-1: the patch is not a valid Talos":   patched("machine: {kubelett: {}}"),
		"p.yaml must change, but cluster staging uses it too": patched(kubelet).with("staging.yaml", other),
		"patches/contract-v1.13.yaml already exists":          patched(kubelet).with("patches/contract-v1.13.yaml", ""),
		"p.yaml is not encrypted for the recipients in recipients.txt": patched(key.Encrypt(kubelet)).
			with("recipients.txt", key.Recipient().String()+"\n"+fleettest.NewKey().Recipient().String()),
		"p.yaml:2:3: cannot convert machine.kubelet,": patched("machine:\n  kubelet: '${{ {\"clusterDNS\": [machine.host]} }}'").
			replace("cluster.yaml", "file: p.yaml", "{file: p.yaml, expand: true}"),
		"the conversion would change KubeAuthorizerConfig.order (cp-1)": patched("cluster: {apiServer: {authorizationConfig: [" +
			"{type: Node, name: node}, {type: Webhook, name: hook, webhook: {timeout: 3s}}, {type: RBAC, name: rbac}]}}"),
		"invalid subnet: 10.244.0.0/25 is smaller": patched("cluster: {network: {podSubnets: [10.244.0.0/25]}}"),
	} {
		_, err := f.migrate(t)
		require.ErrorContains(t, err, want)
		refusal, ok := errors.AsType[*failure.Error](err)
		require.True(t, ok && refusal.Refused && refusal.Hint != "", want)
	}
}

func TestWrite_RestoresFilesAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "c"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("old"), 0o600))
	}
	plan := &Plan{Files: []File{{"a", []byte("new"), []byte("old")}, {"sub/b", []byte("new"), nil}, {"c", []byte("new"), []byte("older")}}}
	require.ErrorContains(t, plan.Write(dir), "cannot write c: it was modified")
	text, err := os.ReadFile(filepath.Join(dir, "a"))
	require.NoError(t, err)
	require.Equal(t, "old", string(text))
	require.NoFileExists(t, filepath.Join(dir, "sub/b"))
}
