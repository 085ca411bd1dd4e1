package main

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
)

var approvedAt = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// sealedForNobody is a secrets bundle that the tests cannot decrypt.
var sealedForNobody = sync.OnceValue(func() string { return fleettest.NewKey().Encrypt("secrets") })

// oneNode is a cluster with one control plane, one patch and perhaps a schematic.
type oneNode struct{ talos, kubernetes, contract, patch, schematic, image, spec, role string }

func (r oneNode) write(t *testing.T, dir string) {
	cluster := strings.NewReplacer("v1.13.6", cmp.Or(r.talos, "v1.13.6"), "v1.36.2", cmp.Or(r.kubernetes, "v1.35.2"), "contract: v1.13", "contract: "+cmp.Or(r.contract, "v1.13")).
		Replace(fleettest.Cluster("lab", "0123456789abcdef", "192.0.2.10", 1))
	if r.schematic != "" {
		cluster = strings.Replace(cluster, "install: {", "install: {schematic: {file: schematic.yaml}, ", 1)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "schematic.yaml"), []byte("customization: {"+r.schematic+"}\n"), 0o600))
	}
	if r.image != "" {
		cluster = strings.Replace(cluster, "install: {", "install: {image: '"+r.image+"', ", 1)
	}
	machine := fleettest.Machine("lab", "cp-1", "192.0.2.11", "4c4c4544-0039-3310-8052-b4c04f4a3251", approvedAt)
	for name, text := range map[string]string{
		"cluster.yaml": cluster + "  patches: {all: [{file: patch.yaml}]}\n" + r.spec, "cp-1.yaml": strings.Replace(machine, "controlplane", cmp.Or(r.role, "controlplane"), 1),
		"patch.yaml": cmp.Or(r.patch, "machine: {}") + "\n", "secrets.age": sealedForNobody(),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
}

// runOnChange commits before, writes after, and returns the output of a command that compares them.
func runOnChange(t *testing.T, before, after oneNode, args ...string) string {
	dir := t.TempDir()
	before.write(t, dir)
	for _, args := range [][]string{{"init", "-q"}, {"add", "."}, {"-c", "user.name=Ada", "-c", "user.email=ada@example.com", "-c", "commit.gpgSign=false", "commit", "-qm", "base"}} {
		out, err := exec.Command("git", append([]string{"-C", dir}, args...)...).CombinedOutput()
		require.NoError(t, err, string(out))
	}
	after.write(t, dir)
	var out bytes.Buffer
	a := &cli.App{Terminal: &cli.Terminal{Out: &out, Err: &out}, Getenv: func(string) string { return "" }, Clock: clock.RealClock{}}
	root.Execute(t.Context(), a, append(args, dir, "--base", "HEAD"))
	return out.String()
}

func extensions(names string) string {
	return "systemExtensions: {officialExtensions: [" + names + "]}"
}

func typedDocument(kind, fields string) string {
	return "---\n{apiVersion: v1alpha1, kind: " + kind + ", " + fields + "}\n"
}

func containerdFile(content string) string {
	return "machine: {files: [{op: create, path: /etc/cri/conf.d/20-customization.part, content: '" + content + "'}]}"
}

func TestValidate_KnowsWhatReleasesChange(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const tlsFlag = "cluster: {apiServer: {extraArgs: {tls-min-version: VersionTLS12}}}\n"
	flags := "cluster: {apiServer: {extraArgs: {tls-min-version: a}}, controllerManager: {extraArgs: {node-cidr-mask-size: '23'}}, etcd: {extraArgs: {feature-gates: a}}}"
	dhcp, ups := typedDocument("DHCPv4Config", "name: eth0"), extensions("siderolabs/nut-client")
	volume := func(more string) string {
		return typedDocument("UserVolumeConfig", "name: data, provisioning: {diskSelector: {match: system_disk}, minSize: 1GiB}"+more)
	}
	sysctl := typedDocument("SysctlConfig", "params: {vm.swappiness: '1'}")
	for name, c := range map[string]struct {
		before, after oneNode
		// want has a pattern for each finding.
		want []string
	}{
		"extension without its config": {oneNode{}, oneNode{schematic: ups}, []string{"error: extension-config: cp-1: the extension siderolabs/nut-client waits"}},
		"extension with its config":    {oneNode{}, oneNode{schematic: ups, patch: typedDocument("ExtensionServiceConfig", "name: nut-client, environment: [A=b]")}, nil},
		"unknown platform":             {oneNode{}, oneNode{image: "factory.talos.dev/proxmox-installer", schematic: " "}, []string{`warning: installer: cp-1: Talos has no platform "proxmox"`}},
		"platform left": {oneNode{image: "factory.talos.dev/nocloud-installer/" + strings.Repeat("a", 64)}, oneNode{schematic: " "},
			[]string{"warning: installer: .* runs on nocloud, but its installer is for metal.* to factory.talos.dev/nocloud-installer in"}},
		"platform declared":           {oneNode{}, oneNode{image: "factory.talos.dev/nocloud-installer", schematic: " "}, nil},
		"arguments that GRUB ignores": {oneNode{contract: "v1.11"}, oneNode{contract: "v1.11", schematic: "extraKernelArgs: [quiet]"}, []string{"warning: installer: .* boots with GRUB"}},
		"overridden schematic": {oneNode{}, oneNode{schematic: " ", patch: "machine: {install: {image: 'example.com/own:v1.13.6'}}"},
			[]string{"error: dead-field: spec.install.schematic"}},
		"flags of the next Talos": {oneNode{patch: flags}, oneNode{patch: flags, talos: "v1.14.1"},
			[]string{"error: reserved-flag: cp-1: kube-apiserver .* --tls-min-version", "--node-cidr-mask-size, .* rename it", "etcd .* --feature-gates"}},
		"flag of the kubelet":           {oneNode{}, oneNode{patch: "machine: {kubelet: {extraArgs: {cert-dir: /var/x}}}"}, []string{"error: reserved-flag: cp-1: kubelet .* --cert-dir"}},
		"flag deleted with the upgrade": {oneNode{patch: tlsFlag}, oneNode{talos: "v1.14.1"}, nil},
		"flag deleted too late": {oneNode{patch: tlsFlag}, oneNode{talos: "v1.14.1", patch: sysctl},
			[]string{"error: upgrade-order: cp-1: Talos v1.13.6 cannot store .* refuses --tls-min-version of kube-apiserver; move the settings that need Talos v1.14 to a second commit"}},
		"flag deleted with both upgrades": {oneNode{patch: tlsFlag}, oneNode{talos: "v1.14.1", kubernetes: "v1.36.2"}, []string{"error: upgrade-order: .* move kubernetesVersion"}},
		"config for the next Talos":       {oneNode{}, oneNode{talos: "v1.14.1", patch: typedDocument("DHCPv4Config", "name: eth0, ignoreRoutes: true")}, []string{"warning: upgrade-order: "}},
		"invalid TOML":                    {oneNode{}, oneNode{patch: containerdFile("address = 127.0.0.1:1")}, []string{"error: component-settings: .*line 1, column"}},
		"kubelet settings": {oneNode{}, oneNode{patch: "machine: {kubelet: {extraConfig: {maxPods: '200', maxPod: 1, logging: {form: a}, shutdownGracePeriod: 30s}}}"},
			[]string{"maxPods must be a number", `no setting "maxPod".*"maxPods"`, "logging has an unknown field"}},
		"newer field": {oneNode{}, oneNode{patch: typedDocument("DHCPv4Config", "name: eth0, ignoreRoutes: true")}, []string{"error: document-version: cp-1: DHCPv4Config.ignoreRoutes needs Talos v1.14.0"}},
		"newer values": {oneNode{talos: "v1.12.11", contract: "v1.12"}, oneNode{talos: "v1.12.11", contract: "v1.12",
			patch: "cluster: {apiServer: {extraArgs: {v: ['2']}}, scheduler: {extraArgs: {v: '2'}}}\n" + volume(", filesystem: {type: btrfs}") +
				typedDocument("LinkAliasConfig", "name: 'net%d', selector: {match: 'true'}")},
			[]string{"a list in cluster.apiServer.extraArgs needs Talos v1.13.0", "btrfs in .* needs Talos v1.14.0", "a pattern in LinkAliasConfig.name needs Talos v1.13.0"}},
		"noexec":    {oneNode{patch: volume("")}, oneNode{patch: volume(""), talos: "v1.14.1"}, []string{"warning: dangerous-change: .* UserVolumeConfig/data with noexec"}},
		"exec kept": {oneNode{patch: volume("")}, oneNode{patch: volume(", mount: {secure: false}"), talos: "v1.14.1"}, nil},
		"virtual IP removed": {oneNode{patch: dhcp + typedDocument("Layer2VIPConfig", "name: 192.0.2.10, link: eth0")}, oneNode{patch: dhcp},
			[]string{"warning: dangerous-change: cp-1: the virtual IP 192.0.2.10 is removed"}},
		"static address removed": {oneNode{patch: typedDocument("LinkConfig", "name: eth0, addresses: [{address: 192.0.2.11/24}]")}, oneNode{patch: dhcp},
			[]string{"warning: dangerous-change: cp-1: the static address 192.0.2.11 is removed"}},
		"deletion of nothing": {oneNode{talos: "v1.14.1", contract: "v1.14"}, oneNode{talos: "v1.14.1", contract: "v1.14", patch: "machine: {nodeLabels: {$patch: delete}}"},
			[]string{"error: idle-deletion: .* remove the deletion, or run 'ichor migrate .*' to make it take effect"}},
		"files with a replacement": {oneNode{}, oneNode{talos: "v1.14.1", patch: containerdFile("a = 1")}, []string{"warning: talos-warning: .* use CRICustomizationConfig instead"}},
		"files without one":        {oneNode{}, oneNode{talos: "v1.14.1", patch: "machine: {files: [{op: create, path: /var/a, content: a}]}"}, nil},
		"role change":              {oneNode{}, oneNode{role: "worker"}, []string{"error: role-immutable", "error: control-plane-count"}},
		"times":                    {oneNode{}, oneNode{spec: "  rollout: {reboots: window, windows: [{schedule: '0 2 * * SAT', duration: 1d}], freezes: [{from: 2130-12-20 00:00Z, to: 2131-01-04T08:00+01:00}]}"}, nil},
		"wrong times": {oneNode{}, oneNode{spec: "  rollout: {reboots: window, windows: [{schedule: 'CRON_TZ=CET 0 2 * * SAT', duration: 1 day}], freezes: [{from: 2130-12-20, to: 2131-02-30T08:00Z}]}"},
			[]string{"the field timezone", "a duration with a unit", "not only a date", "no such day"}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.before.talos == "" && c.after.talos == "v1.14.1" { // None of these configs names a time server.
				c.want = append(c.want, "warning: dangerous-change: cp-1: Talos v1.14.1 gets the time with NTS")
			}
			out := runOnChange(t, c.before, c.after, "validate")
			require.Len(t, regexp.MustCompile(`: (error|warning): `).FindAllString(out, -1), len(c.want), out)
			for _, pattern := range c.want {
				require.Regexp(t, pattern, out)
			}
		})
	}
}

func TestValidate_CountsInheritedWarnings(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	before, after := oneNode{talos: "v1.14.1", patch: containerdFile("a = 1")}, oneNode{talos: "v1.14.1", patch: containerdFile("a = 2")}
	out := runOnChange(t, before, after, "validate")
	require.Contains(t, out, "not shown: 1 warning that the base has too")
	require.NotContains(t, out, "talos-warning")
	require.Contains(t, runOnChange(t, before, after, "validate", "--strict"), "error: talos-warning")
	require.Contains(t, runOnChange(t, before, after, "validate", "-o", "json"), "talos-warning")
}

func TestPlan_UsesTheWordsOfTheConfig(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, c := range map[string]struct {
		before, after oneNode
		want          string
	}{
		"image and config": {oneNode{}, oneNode{schematic: "extraKernelArgs: [module_blacklist=e1000e]", patch: typedDocument("DHCPv4Config", "name: eth1")},
			`kernel arguments: adds module_blacklist=e1000e\n(.*\n)*.*cp-1 stages the new config.*\n.*cp-1 installs .*\n.*cp-1 reboots into`},
		"extensions": {oneNode{schematic: extensions("siderolabs/iscsi-tools")}, oneNode{schematic: extensions("siderolabs/intel-ucode")},
			`of cp-1:\n +extensions: adds siderolabs/intel-ucode; removes siderolabs/iscsi-tools\n +1\. `},
		"old form": {oneNode{}, oneNode{patch: "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 192.0.2.10}}]}}"},
			`machine.network.interfaces\[0\].vip.ip: 192.0.2.10`},
		"list items": {oneNode{patch: "machine: {certSANs: [a.example, b.example]}"}, oneNode{patch: "machine: {certSANs: [b.example, c.example]}"},
			`machine.certSANs: adds c.example; removes a.example`},
		"containerd on 1.13": {oneNode{patch: containerdFile("a = 1")}, oneNode{patch: containerdFile("a = 2")}, `cp-1 reboots`},
		"containerd on 1.14": {oneNode{talos: "v1.14.1", patch: containerdFile("a = 1")}, oneNode{talos: "v1.14.1", patch: containerdFile("a = 2")}, `^1 machine changes without a reboot`},
		"udev on 1.14":       {oneNode{talos: "v1.14.1"}, oneNode{talos: "v1.14.1", patch: "machine: {udev: {rules: [a]}}"}, `^1 machine changes without a reboot`},
	} {
		t.Run(name, func(t *testing.T) {
			require.Regexp(t, c.want, runOnChange(t, c.before, c.after, "plan", "--verbose"))
		})
	}
}
