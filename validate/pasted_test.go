package validate_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

const (
	ofKind       = "apiVersion: v1alpha1\nkind: "
	zfsSchematic = "customization: {systemExtensions: {officialExtensions: [siderolabs/zfs]}}"
)

// pasted is a fleet of cp-1 and w-1 with an example in patch.yaml, under spec.patches.all.
type pasted struct {
	testing.TB
	files fstest.MapFS
}

func paste(t testing.TB, contract, patch string) pasted {
	p := pasted{t, fstest.MapFS{}}
	p.write("cluster.yaml", strings.Replace(configsCluster, "v1.13.6", "v1.14.1\n  contract: "+contract, 1))
	p.write("patch.yaml", patch)
	for name, role := range map[string]string{"cp-1": "controlplane", "w-1": "worker"} {
		p.write(name+".yaml", strings.NewReplacer("NAME", name, "ROLE", role).Replace(configsMachine))
	}
	return p
}

func (p pasted) write(name, text string) { p.files[name] = &fstest.MapFile{Data: []byte(text)} }

func (p pasted) replace(name, old, text string) {
	require.Contains(p, string(p.files[name].Data), old)
	p.write(name, strings.Replace(string(p.files[name].Data), old, text, 1))
}

func (p pasted) removeLine(at schema.Position) {
	lines := strings.Split(string(p.files[at.File].Data), "\n")
	p.write(at.File, strings.Join(slices.Delete(lines, at.Line-1, at.Line), "\n"))
}

func (p pasted) listUnderControlPlane() { p.replace("cluster.yaml", " all:", " controlPlane:") }

func (p pasted) useSchematic(text string) {
	p.write("schematic.yaml", text)
	p.replace("cluster.yaml", "install: {", "install: {schematic: {file: schematic.yaml}, ")
}

func (p pasted) fleet() *schema.Fleet {
	fleet, problems := schema.Load(p.files, []string{"."})
	require.Empty(p, problems)
	return fleet
}

// findings omits the warnings that an old-form field has a replacement.
func (p pasted) findings() []validate.Finding {
	got, err := validate.RenderConfigs(p.fleet(), nil)
	require.NoError(p, err)
	return slices.DeleteFunc(got.Findings, func(f validate.Finding) bool { return strings.Contains(f.Message, "is deprecated; use") })
}

// finding requires exactly one finding, at a line of the patch.
func (p pasted) finding(line int, pattern string) validate.Finding {
	p.Helper()
	found := p.findings()
	require.Len(p, found, 1)
	require.Regexp(p, fmt.Sprintf(`^patch.yaml:%d:.*%s`, line, pattern), found[0].String())
	return found[0]
}

// requireTolerated checks that the agent keeps accepting a fleet that already has the mistake.
func (p pasted) requireTolerated() {
	for _, base := range []*schema.Fleet{nil, p.fleet()} {
		refusals, err := validate.NewConfigFindings(base, p.fleet(), "prod", nil)
		require.NoError(p, err)
		require.Empty(p, refusals)
	}
}

// pastedExample is a patch with a mistake on a line.
type pastedExample struct {
	contract, patch string
	line            int
}

func TestPasted_ControlPlanePatch(t *testing.T) {
	for name, example := range map[string]pastedExample{
		"deleted label":     {"v1.14", ofKind + "KubeNodeConfig\nlabels:\n  node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}", 3},
		"deleted old label": {"v1.13", "machine:\n  nodeLabels:\n    node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}", 2},
		"deleted old field": {"v1.13", "cluster:\n  apiServer:\n    admissionControl: {$patch: delete}", 3},
		"scheduler":         {"v1.14", ofKind + "KubeSchedulerConfig\nextraArgs: {v: '3'}", 2},
		"API server":        {"v1.14", ofKind + "KubeAPIServerConfig\nextraArgs: {v: '3'}", 2},
		"proxy and CoreDNS": {"v1.14", ofKind + "KubeCoreDNSConfig\nenabled: false\n---\n" + ofKind + "KubeProxyConfig\nenabled: false", 2},
		"etcd":              {"v1.14", "cluster:\n  etcd:\n    advertisedSubnets: [10.0.0.0/24]", 2},
		"API access":        {"v1.13", "machine:\n  features:\n    kubernetesTalosAPIAccess: {enabled: true}", 3},
	} {
		t.Run(name, func(t *testing.T) {
			p := paste(t, example.contract, example.patch)
			p.finding(example.line, "for w-1: .*; list the patch under spec.patches.controlPlane instead$")
			p.listUnderControlPlane()
			require.Empty(t, p.findings())
		})
	}
}

func TestPasted_MixedPatchIsSplit(t *testing.T) {
	const link = "machine:\n  network:\n    interfaces:\n    - interface: eth0\n"
	for name, test := range map[string]struct {
		pastedExample
		moved string
	}{
		"field":      {pastedExample{"v1.14", "machine: {certSANs: [a]}\ncluster: {etcd: {extraArgs: {a: b}}}", 2}, "cluster: {etcd: {extraArgs: {a: b}}}"},
		"virtual IP": {pastedExample{"v1.13", link + "      dhcp: true\n      vip: {ip: 10.0.0.10}", 6}, link + "      vip: {ip: 10.0.0.10}"},
	} {
		t.Run(name, func(t *testing.T) {
			p := paste(t, test.contract, test.patch)
			p.removeLine(p.finding(test.line, "move it to a separate patch under spec.patches.controlPlane$").Position)
			p.write("moved.yaml", test.moved)
			p.replace("cluster.yaml", "    all:", "    controlPlane: [{file: moved.yaml}]\n    all:")
			require.Empty(t, p.findings())
		})
	}
}

func TestPasted_DeletionWhoseResultHolds(t *testing.T) {
	const taint = ofKind + "KubeNodeConfig\ntaints: {node-role.kubernetes.io/control-plane: {$patch: delete}}"
	for name, test := range map[string]struct{ contract, patch, role, field string }{
		"Flannel on a worker":    {"v1.14", ofKind + "KubeFlannelCNIConfig\n$patch: delete", "all", ""},
		"a plugin on a worker":   {"v1.14", ofKind + "KubeAdmissionControlConfig\nname: PodSecurity\n$patch: delete", "all", ""},
		"Flannel without a CNI":  {"v1.14", ofKind + "KubeFlannelCNIConfig\n$patch: delete", "all", "  network: {cni: none}\n"},
		"the same, old contract": {"v1.13", ofKind + "KubeFlannelCNIConfig\n$patch: delete", "all", "  network: {cni: none}\n"},
		"an optional document":   {"v1.13", ofKind + "KmsgLogConfig\nname: a\n$patch: delete", "all", ""},
		"a newer default":        {"v1.13", ofKind + "FilesystemTrimConfig\n$patch: delete", "all", ""},
		"the taint":              {"v1.14", taint, "controlPlane", ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := paste(t, test.contract, test.patch)
			p.replace("cluster.yaml", "  patches:\n    all:", test.field+"  patches:\n    "+test.role+":")
			require.Empty(t, p.findings())
			p.replace("cluster.yaml", "- file: patch.yaml", "- file: patch.yaml\n    - file: patch.yaml")
			require.Empty(t, p.findings())
		})
	}
}

func TestPasted_DeletionThatMissesItsAim(t *testing.T) {
	for message, example := range map[string]pastedExample{
		"contract v1.13 has these settings in the v1alpha1 document": {"v1.13", ofKind + "KubeFlannelCNIConfig\n$patch: delete", 1},
		"Talos has no such kind":                                     {"v1.14", ofKind + "KubeFlanelCNIConfig\n$patch: delete", 1},
		"name, which is case-sensitive":                              {"v1.14", ofKind + "KubeAdmissionControlConfig\nname: podsecurity\n$patch: delete", 1},
		"case-sensitive and required":                                {"v1.14", ofKind + "KubeAdmissionControlConfig\n$patch: delete", 1},
		"other, which is not in the config":                          {"v1.14", ofKind + "KubeNodeConfig\ntaints: {other: {$patch: delete}}", 3},
	} {
		t.Run(message, func(t *testing.T) {
			p := paste(t, example.contract, example.patch)
			p.listUnderControlPlane()
			p.finding(example.line, message)
		})
	}
}

func TestPasted_RepeatedEntry(t *testing.T) {
	const (
		exemptions = ofKind + "KubeAdmissionControlConfig\nname: PodSecurity\nconfiguration:\n  exemptions:\n"
		volume     = "    - {hostPath: /var/a, mountPath: /a}\n"
	)
	for name, example := range map[string]pastedExample{
		"namespace":  {"v1.14", exemptions + "    namespaces:\n    - kube-system\n    - storage", 7},
		"user":       {"v1.14", exemptions + "    usernames:\n    - a\n    - a", 8},
		"old form":   {"v1.13", "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [\n kube-system,\n a]}}}]}}", 2},
		"authorizer": {"v1.14", "{apiVersion: v1alpha1, kind: KubeAuthorizerConfig, name: mine, type: RBAC}", 1},
		"profile":    {"v1.14", ofKind + "KubeSchedulerConfig\nconfig:\n  profiles:\n  - schedulerName: a\n  - schedulerName: a", 6},
		"volume":     {"v1.13", "cluster:\n  apiServer:\n    extraVolumes:\n" + volume + volume + "  scheduler:\n    extraVolumes:\n" + volume, 5},
	} {
		t.Run(name, func(t *testing.T) {
			p := paste(t, example.contract, example.patch)
			p.listUnderControlPlane()
			p.requireTolerated()
			p.removeLine(p.finding(example.line, "error: component-settings: .* twice in .*; remove this entry").Position)
			require.Empty(t, p.findings())
		})
	}
	t.Run("encrypted", func(t *testing.T) {
		key := fleettest.NewKey()
		p := paste(t, "v1.14", key.Encrypt(exemptions+"    usernames: [canary, canary]"))
		p.listUnderControlPlane()
		got, err := validate.RenderConfigs(p.fleet(), key.Identities)
		require.NoError(t, err)
		require.Len(t, got.Findings, 1)
		require.Contains(t, got.Findings[0].Message, `"(hidden)" twice`)
	})
}

func TestPasted_FlagWithDashes(t *testing.T) {
	edit := regexp.MustCompile(`start with "(.*)" in extraArgs.*; write "(.*)"$`)
	for _, example := range []pastedExample{
		{"v1.14", ofKind + "KubeletConfig\nextraArgs:\n  --max-pods: '200'", 4},
		{"v1.14", ofKind + "KubeSchedulerConfig\nextraArgs:\n  -v: '3'", 4},
		{"v1.13", "cluster:\n  etcd: {extraArgs: {--election-timeout: '5000'}}", 2},
	} {
		p := paste(t, example.contract, example.patch)
		p.listUnderControlPlane()
		p.requireTolerated()
		names := edit.FindStringSubmatch(p.finding(example.line, "error: .*"+edit.String()).Message)
		p.replace("patch.yaml", names[1], names[2])
		require.Empty(t, p.findings())
	}
}

func TestPasted_Hostname(t *testing.T) {
	const document, field = ofKind + "HostnameConfig\n", "machine:\n  network:\n    hostname: other"
	declare := func(p pasted) { p.replace("cp-1.yaml", "spec:", "spec:\n  hostname: mine") }
	for name, example := range map[string]pastedExample{
		"static":       {"v1.14", document + "hostname: other", 3},
		"old field":    {"v1.13", field, 3},
		"old contract": {"v1.11", document + "hostname: other", 2},
	} {
		t.Run(name, func(t *testing.T) {
			p := paste(t, example.contract, example.patch)
			p.finding(example.line, `; remove \S+, and set spec.hostname`)
			p.write("patch.yaml", "")
			declare(p)
			require.Empty(t, p.findings())
		})
	}
	for name, example := range map[string]pastedExample{
		"automatic": {"v1.14", document + "auto: stable", 3},
		"static":    {"v1.14", document + "auto: 'off'\nhostname: other", 4},
		"deleted":   {"v1.14", document + "$patch: delete", 3},
		"old field": {"v1.11", field, 3},
	} {
		t.Run(name+" beside spec.hostname", func(t *testing.T) {
			p := paste(t, example.contract, example.patch)
			p.listUnderControlPlane()
			declare(p)
			p.finding(example.line, `; remove \S+, or spec.hostname`)
			p.replace("cp-1.yaml", "  hostname: mine\n", "")
			require.Empty(t, p.findings())
		})
	}
	t.Run("a migration would not help", func(t *testing.T) {
		p := paste(t, "v1.14", field)
		p.listUnderControlPlane()
		declare(p)
		p.removeLine(p.finding(3, "overrides spec.hostname; remove machine.network.hostname").Position)
		require.Empty(t, p.findings())
	})
}

func TestPasted_BelongsInSchematic(t *testing.T) {
	const install, arguments = "machine:\n  install:\n    ", "customization: {extraKernelArgs: [iommu=pt]}"
	for name, test := range map[string]struct {
		pastedExample
		schematic string
	}{
		"schematic":     {pastedExample{"v1.14", zfsSchematic, 1}, zfsSchematic},
		"arguments":     {pastedExample{"v1.14", install + "extraKernelArgs: [iommu=pt]", 3}, arguments},
		"old arguments": {pastedExample{"v1.13", install + "extraKernelArgs: [iommu=pt]", 3}, arguments},
		"extensions":    {pastedExample{"v1.14", install + "extensions: [{image: example.com/zfs}]", 3}, zfsSchematic},
	} {
		t.Run(name, func(t *testing.T) {
			p := paste(t, test.contract, test.patch)
			p.removeLine(p.finding(test.line, "name that file in spec.install.schematic.file$").Position)
			p.useSchematic(test.schematic)
			require.Empty(t, p.findings())
		})
	}
	t.Run("unused file", func(t *testing.T) {
		p := paste(t, "v1.14", "")
		p.write("schematic.yaml", zfsSchematic)
		_, problems := schema.Load(p.files, []string{"."})
		require.Contains(t, fmt.Sprint(problems), "name that file in spec.install.schematic.file")
		p.useSchematic(zfsSchematic)
		require.Empty(t, p.findings())
	})
}

func TestPasted_ImageOverridesSchematic(t *testing.T) {
	for owner, declare := range map[string]func(pasted){
		"prod": func(p pasted) { p.useSchematic(zfsSchematic) },
		"w-1": func(p pasted) {
			p.write("schematic.yaml", zfsSchematic)
			p.replace("w-1.yaml", "spec:", "spec:\n  install: {schematic: {file: schematic.yaml}}")
		},
	} {
		p := paste(t, "v1.14", "machine:\n  install:\n    image: factory.talos.dev/metal-installer/"+strings.Repeat("ab", 32)+":v1.14.1")
		declare(p)
		found := p.findings()
		require.Len(t, found, 1)
		require.Contains(t, found[0].String(), "dead-field: spec.install.schematic of "+owner+" is overridden by the patch at patch.yaml:3:")
		p.removeLine(schema.Position{File: "patch.yaml", Line: 3})
		require.Empty(t, p.findings())
	}
}

func TestPasted_IgnoredWorkloads(t *testing.T) {
	engine, err := validate.New()
	require.NoError(t, err)
	check := func(entries string) (*schema.WorkloadsSpec, []validate.Finding) {
		p := paste(t, "v1.14", "")
		p.replace("cluster.yaml", "  patches:", "  rollout: {workloads: {ignore: ["+entries+"]}}\n  patches:")
		fleet := p.fleet()
		found := slices.DeleteFunc(engine.Check(nil, fleet), func(f validate.Finding) bool { return f.Rule != "workload-ignore" })
		return fleet.Clusters[0].Spec.Rollout.Workloads, found
	}
	for entry, meant := range map[string]string{
		"monitoring/": "monitoring/x", "daemonset/monitoring/x": "monitoring/x", "a/b, c/d": "c/d", "/x": "a/x",
		"Deployment shop/web": "shop/web", "DaemonSet/x": "a/x", "https://registry.example.com/": "registry.example.com",
	} {
		_, found := check(strconv.Quote(entry))
		require.Len(t, found, 1, entry)
		require.Equal(t, validate.Error, found[0].Severity)
		_, edit, _ := strings.Cut(found[0].Message, "replace it with ")
		spec, found := check(edit)
		require.Empty(t, found, entry)
		require.True(t, spec.Ignores(meant), entry)
	}
	_, found := check("monitoring/*, nvidia.com/gpu, w-1, 'example.com:5000', net/ipv4/conf/eth0.1/rp_filter, deploy/web, 'a/[b,c]'")
	require.Empty(t, found)
}

func TestPasted_InheritedSecretExcusesNoOther(t *testing.T) {
	const mirror = ofKind + "RegistryMirrorConfig\nname: example.com\nendpoints:\n"
	const inherited = "- url: https://robot:a8f7d6e5c4b3a291@a.example.com\n"
	const added = "- url: https://robot:19b2c3d4e5f6a7b8@b.example.com\n"
	refusals, err := validate.NewConfigFindings(paste(t, "v1.14", mirror+inherited).fleet(), paste(t, "v1.14", mirror+added+inherited).fleet(), "prod", nil)
	require.NoError(t, err)
	require.Len(t, refusals, 1)
	require.Regexp(t, `^patch.yaml:5:.*secret-in-clear: cp-1 and w-1: a URL`, refusals[0].String())
}

// then adds later.yaml after the pasted patch.
func (p pasted) then(patch string) {
	p.write("later.yaml", patch)
	p.replace("cluster.yaml", "- file: patch.yaml", "- file: patch.yaml\n    - file: later.yaml")
}

func TestPasted_OldDeletionOfADocumentsSetting(t *testing.T) {
	for field, document := range map[string]string{
		"sysctls": "SysctlConfig\nparams: {vm.swappiness: '10'}",
		"time":    "TimeSyncConfig\nntp: {servers: [ntp.example.com]}",
		"kernel":  "KernelModuleConfig\nname: nbd",
	} {
		p := paste(t, "v1.14", ofKind+document)
		p.then("machine: {" + field + ": {$patch: delete}}")
		found := p.findings()
		require.Len(t, found, 1, field)
		require.Regexp(t, "^later.yaml:1:.* deleting machine."+field+" has no effect", found[0].String())

		p.write("later.yaml", ofKind+document+"\n$patch: delete")
		require.Empty(t, p.findings(), field)
	}
}

func TestPasted_NewDeletionOfAnOldSetting(t *testing.T) {
	p := paste(t, "v1.14", "cluster: {apiServer: {extraArgs: {event-ttl: 4h}}}")
	p.then(ofKind + "KubeAPIServerConfig\nextraArgs: {event-ttl: {$patch: delete}}")
	p.listUnderControlPlane()
	p.finding(1, "ichor migrate")
}
