package talhelper

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const workers = `  - {hostname: w1, ipAddress: 10.0.0.21, installDisk: /dev/sda}
  - {hostname: w2, ipAddress: 10.0.0.22, installDisk: /dev/sda}
`

// imported returns the notes, the files by name, and the text of the encrypted ones.
func imported(t *testing.T, inputs map[string]string) (notes string, files map[string]string, encrypted string) {
	plain, encrypted, err := run(t, inMemory(t, inputs))
	require.NoError(t, err)
	require.NotContains(t, plain, "canary")
	require.NotContains(t, plain, "replace your patch files")
	parts := strings.Split(plain, "==> ")
	files = map[string]string{}
	for _, part := range parts[1:] {
		name, text, _ := strings.Cut(part, "\n")
		files[name] = text
	}
	return parts[0], files, encrypted
}

func TestImport_KeepsFileThatSetsDeclaredField(t *testing.T) {
	_, files, _ := imported(t, map[string]string{
		"talconfig.yaml": minimal + `controlPlane:
  patches: ["@./planes.yaml"]
  schematic:
    customization:
      extraKernelArgs:
        - pcie_aspm=off # Why: the NIC drops its link.
`,
		"planes.yaml": `cluster:
  allowSchedulingOnControlPlanes: true
  etcd:
    extraArgs:
      election-timeout: "5000" # Why: the disks are slow.
`})
	require.Equal(t, "cluster:\n  etcd:\n    extraArgs:\n      election-timeout: \"5000\" # Why: the disks are slow.\n", files["patches/controlplane/planes.yaml"])
	require.Equal(t, "customization:\n  extraKernelArgs:\n    - pcie_aspm=off # Why: the NIC drops its link.\n", files["schematics/default.yaml"])
	require.Contains(t, files["cluster.yaml"], "schedulable: true")
	require.NotContains(t, files["cluster.yaml"], "Why:")
}

func TestImport_KeepsFilesThatExtendOneList(t *testing.T) {
	module := func(name string) string { return "machine: {kernel: {modules: [{name: " + name + "}]}}\n" }
	inputs := map[string]string{
		"talconfig.yaml": minimal + workers + "patches: ['@a.yaml', '@time.yaml', '@b.yaml']\nworker: {patches: ['@c.yaml']}\n",
		"a.yaml":         module("a"), "b.yaml": module("b"), "c.yaml": module("c"), "time.yaml": "machine: {time: {disabled: true}}\n",
	}
	notes, files, _ := imported(t, inputs)
	require.Empty(t, strings.TrimSpace(notes))
	require.Contains(t, files["cluster.yaml"], `  patches:
    all:
      - file: patches/all/time.yaml
    controlPlane:
      - file: patches/all/a.yaml
      - file: patches/all/b.yaml
    worker:
      - file: patches/worker/c.yaml
      - file: patches/all/a.yaml
      - file: patches/all/b.yaml
`)
	require.Equal(t, module("a"), files["patches/all/a.yaml"])

	// A node's own patch precedes those of all machines, so its machine lists them too.
	inputs["talconfig.yaml"] = minimal + "    patches: ['@c.yaml']\n" + workers + "patches: ['@a.yaml', '@time.yaml', '@b.yaml']\n"
	notes, files, _ = imported(t, inputs)
	require.Empty(t, strings.TrimSpace(notes))
	require.Contains(t, files["cluster.yaml"], `    all:
      - file: patches/all/a.yaml
        when: '!(machine.name in ["cp"])'
      - file: patches/all/time.yaml
      - file: patches/all/b.yaml
        when: '!(machine.name in ["cp"])'
`)
	require.Contains(t, files["machines/cp.yaml"], `
    - file: ../patches/machines/cp/c.yaml
    - file: ../patches/all/a.yaml
    - file: ../patches/all/b.yaml
`)
	require.NotContains(t, files["machines/cp.yaml"], "remove-defaults")
}

func TestImport_KeepsNoOverriddenSetting(t *testing.T) {
	const kept = "machine:\n  time: {disabled: true}\n  kernel:\n    modules: [{name: nbd}] # For backups.\n"
	for name, node := range map[string]string{
		"a field that precedes it": "    kernelModules: [{name: own}]\n" + workers + "patches: ['@a.yaml']\n",
		"a later JSON patch":       workers + "patches: ['@a.yaml', '[{op: replace, path: /machine/kernel/modules/0/name, value: own}]']\n",
	} {
		notes, files, _ := imported(t, map[string]string{"talconfig.yaml": minimal + node, "a.yaml": kept})
		require.Contains(t, notes, "a.yaml: machine.kernel.modules is removed from this patch", name)
		require.Equal(t, "machine:\n  time: {disabled: true}\n", files["patches/all/a.yaml"], name)
		require.Contains(t, files["cluster.yaml"], "# For backups.", name)
		for file, text := range files {
			require.NotContains(t, text, "$patch: delete", "%s: %s", name, file)
		}
	}
}

func TestImport_KeepsEveryComment(t *testing.T) {
	notes, files, _ := imported(t, map[string]string{
		"talconfig.yaml": "# yaml-language-server: $schema=talconfig.json\n# The lab.\n" + minimal + `    nameservers: [10.0.0.2] # The router.
    # password: canary-of-old
    nodeLabels: {rack: a} # For the VPN: canary4kQ8xZt2Lm9
patches:
  # Above the entry.
  - |-
    machine:
      sysctls: {vm.swappiness: "1"} # Inline.
  - "@time.yaml" # Beside the entry.
  - "@json.yaml"
`,
		"talenv.yaml": "NTP: 10.0.0.3",
		"time.yaml":   "# Of the file, with ${UNSET}.\n\nmachine:\n  time:\n    servers:\n      - ${NTP} # Has GPS.\n",
		"json.yaml":   "# Breaks our resolver.\n- {op: remove, path: /machine/features/hostDNS}\n",
	})
	require.Equal(t, "# Above the entry.\nmachine:\n  sysctls: {vm.swappiness: \"1\"} # Inline.\n", files["patches/all/kernel.yaml"])
	require.Regexp(t, `(?s)^# Beside the entry.\n# Of the file, with \${UNSET}.*- 10.0.0.3 # Has GPS.\n$`, files["patches/all/time.yaml"])
	require.Regexp(t, "^# From talconfig.yaml:3, at clusterName:\n# The lab.\n\n# From json.yaml:2:\n# Breaks our resolver.\n\napiVersion", files["cluster.yaml"])
	require.Regexp(t, "^# From talconfig.yaml:12, at nodes.nameservers:\n# The router.\n\napiVersion", files["machines/cp.yaml"])
	require.Contains(t, notes, "talconfig.yaml:14: the comment is not imported, because it may contain a secret")
	require.NotContains(t, files["machines/cp.yaml"], "canary")
	require.Contains(t, notes, "json.yaml: the JSON patch is replaced by its result")
}

func TestImport_KeepsCommentsOfConvertedPatch(t *testing.T) {
	notes, files, _ := imported(t, map[string]string{
		"talconfig.yaml": strings.Replace(minimal, "v1.13.6", "v1.14.1", 1) + "patches: ['@pods.yaml']\n",
		"pods.yaml":      "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 200 # Many small pods.\n",
	})
	require.Contains(t, notes, "pods.yaml: generated patches replace this patch")
	require.NotContains(t, notes, "ichor migrate")
	require.Contains(t, files["cluster.yaml"], "# From pods.yaml:4, at machine.kubelet.extraConfig.maxPods:\n# Many small pods.\n")
}

func TestImport_KeepsPlainPartOfSecretPatch(t *testing.T) {
	_, files, encrypted := imported(t, map[string]string{
		"talconfig.yaml": minimal + `patches:
  - "@env.yaml"
  - |
    # The proxy is ${S}.
    machine:
      sysctls:
        a: plain # Inline.
        b: ${S}
`,
		"talenv.sops.yaml": "S: canary\nCUT: 'canary #canary'",
		"env.yaml":         "machine:\n  env:\n    A: plain # Stays.\n    B: ${S} # Moves up.\n    C: ${CUT}\n",
	})
	require.Equal(t, "# Moves up.\nmachine:\n  env:\n    A: plain # Stays.\n", files["patches/all/env.yaml"])
	require.Equal(t, "machine:\n  sysctls:\n    a: plain # Inline.\n", files["patches/all/kernel.yaml"])
	require.NotContains(t, strings.ToLower(files["cluster.yaml"]), "canary")
	require.Contains(t, encrypted, "b: canary")
	require.NotContains(t, encrypted, "plain")
}

func TestImport_EncryptsPatchWhosePlainPartIsInvalid(t *testing.T) {
	notes, files, encrypted := imported(t, map[string]string{
		"talconfig.yaml":   minimal + "patches: ['@luks.yaml']\n",
		"talenv.sops.yaml": "S: canary",
		"luks.yaml":        "# No TPM.\nmachine:\n  systemDiskEncryption:\n    state: {provider: luks2, keys: [{slot: 0, static: {passphrase: '${S}'}}]}\n",
	})
	require.NotContains(t, notes, "generated patches")
	require.Contains(t, files, "patches/all/luks.age")
	require.Regexp(t, "(?s)# No TPM.*passphrase: 'canary'", encrypted)
}

func TestImport_SharesEqualEncryptedPatches(t *testing.T) {
	const own = "nodeAnnotations: {shared: '${S}', own: '${S}-%'}, patches: ['@key.sops.yaml']}"
	two := strings.Replace(workers, "}\n", ", "+strings.Replace(own, "%", "1", 1)+"\n", 1)
	two = strings.TrimSuffix(two, "}\n") + ", " + strings.Replace(own, "%", "2", 1) + "\n"
	_, files, encrypted := imported(t, map[string]string{
		"talconfig.yaml":   minimal + two + "  - {hostname: w3, ipAddress: 10.0.0.23, installDisk: /dev/sda}\n",
		"talenv.sops.yaml": "S: canary",
		"key.sops.yaml":    "# Rotate the canary yearly.\nmachine: {env: {KEY: canary}}\n",
	})
	for _, once := range []string{"shared: canary", "own: canary-1", "own: canary-2", "# Rotate the canary yearly."} {
		require.Equal(t, 1, strings.Count(encrypted, once), once)
	}
	for _, name := range []string{"w1", "w2"} {
		require.Regexp(t, "(?s)machines/key.age.*machines/node.age.*machines/"+name+".age", files["machines/"+name+".yaml"])
	}
	require.NotContains(t, files["machines/w3.yaml"], ".age")
}

func TestImport_RemovalKeepsSecretKeyEncrypted(t *testing.T) {
	notes, _, encrypted := imported(t, map[string]string{
		"talconfig.yaml": minimal + "patches: ['@keys.sops.yaml', '@undo.sops.yaml']\n",
		"keys.sops.yaml": "machine: {env: {canary: a, other: b}}\n",
		"undo.sops.yaml": "[{op: remove, path: /machine/env/canary}]\n",
	})
	require.Contains(t, notes, "keys.sops.yaml: a setting in machine.env is removed")
	require.Contains(t, encrypted, "other: b")
	require.NotContains(t, encrypted, "canary")
}

func TestImport_NamesIgnoredSettingOnce(t *testing.T) {
	notes, _, _ := imported(t, map[string]string{"talconfig.yaml": minimal + strings.ReplaceAll(workers, "}", ", machineSpec: {arch: arm64}}")})
	require.Equal(t, "talconfig.yaml:10 and 1 other place: arch is not imported: it has no effect on the configs that talhelper 3.1 generates\n", notes)
}
