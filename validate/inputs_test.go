package validate_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// input is a fleet of cp-1 and w-1 with one patch, additions to their specs and edits to the cluster.
type input struct {
	patch, controlPlane, worker string
	cluster                     []string
}

func (i input) load(t *testing.T) *schema.Fleet {
	machine := func(name, role, address, spec string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte(strings.NewReplacer("NAME.example.com", address, "NAME", name, "ROLE", role).Replace(configsMachine) + spec)}
	}
	fleet, problems := schema.Load(fstest.MapFS{
		"cluster.yaml": {Data: []byte(strings.NewReplacer(i.cluster...).Replace(configsCluster))}, "patch.yaml": {Data: []byte(i.patch)},
		"cp-1.yaml": machine("cp-1", "controlplane", "10.0.1.1", i.controlPlane), "w-1.yaml": machine("w-1", "worker", "10.0.1.2", i.worker),
	}, []string{"."})
	require.Empty(t, problems)
	return fleet
}

// firewallOpening returns a firewall that admits Flannel and some TCP ports.
func firewallOpening(ports string) string {
	const rule = "\n---\n{apiVersion: v1alpha1, kind: NetworkRuleConfig, ingress: [{subnet: 10.0.1.0/24}, {subnet: 10.244.0.0/16}], "
	return "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}" +
		rule + "name: flannel, portSelector: {ports: [4789], protocol: udp}}" + rule + "name: others, portSelector: {ports: [" + ports + "], protocol: tcp}}"
}

func TestRenderChange_OrdinaryInputs(t *testing.T) {
	const (
		document   = "apiVersion: v1alpha1\nkind: "
		resolver   = document + "ResolverConfig\nnameservers: [{address: 10.0.0.1}]"
		containerd = "{machine: {files: [{op: create, path: /etc/cri/conf.d/20-customization.part, content: a = 1}]}}"
		east, west = "  hostname: n1.east.example.com\n", "  hostname: n1.west.example.com\n"
	)
	inline := func(patch string) input { return input{worker: "  patches: [{inline: " + patch + "}]\n"} }
	patch := func(text string) input { return input{patch: text} }
	talos114 := []string{"v1.13.6", "v1.14.1\n  contract: v1.14"}
	talos115 := []string{"v1.13.6", "v1.15.0\n  contract: v1.15"}
	controlPlanes := []string{"    all:", "    controlPlane:"}
	for name, test := range map[string]struct {
		input
		want string // one pattern per finding and line
	}{
		"firewall":                {patch(firewallOpening("2379, 2380, 6443, 10250, 50000, 50001")), ""},
		"firewall without trustd": {patch(firewallOpening("2379, 2380, 6443, 10250, 50000")), `^patch.yaml:\d+:1: warning: firewall: cp-1: .*TCP port 50001 \(trustd\) to w-1; .*subnet: "10.0.1.2/32"`},
		"firewall without apid":   {patch(firewallOpening("2379, 2380, 6443, 10250, 50001")), `warning: firewall: w-1: .*TCP port 50000 \(the Talos API\) to cp-1`},
		"retyped serial":          {input{worker: "  install: {diskSelector: {serial: 0123456}}\n"}, `^w-1.yaml:9:36: error: unquoted-value: .* 42798; .*"0123456"`},
		"retyped strings":         {inline("{machine: {nodeAnnotations: {a: 1.10, b: 007, c: True, d: 1e3}}}"), "\"1.10\"\n\"007\"\n\"True\"\n\"1e3\""},
		"retyped argument":        {inline("{machine: {kubelet: {extraArgs: {a: 1.30}}, certSANs: [0x10]}}"), "\"1.30\"\n\"0x10\""},
		"retyped in a kind":       {inline("{apiVersion: v1alpha1, kind: EnvironmentConfig, variables: {A: 010}}"), `variables.A .*"010"`},
		"real numbers":            {inline("{machine: {files: [{op: create, path: /var/a, content: '007', permissions: 0o644}], sysctls: {a: 10, b: 0.5}}}"), ""},
		"numbers in a file":       {patch("machine: {nodeAnnotations: {a: 1.10}}"), ""},
		"variables":               {patch("machine: {env: {A: 'x${B:-c}', D: '{{ .Name }}', E: $VALUE}}"), "unfilled-variable: .*env.A\nenv.D\nenv.E"},
		"variable in a key":       {patch("machine: {sysctls: {'net.${LINK}.a': '1'}}"), "unfilled-variable: .*LINK"},
		"embedded variables":      {patch("# ${A}\nmachine: {files: [{op: create, path: /var/a, content: '${A}'}]}\ncluster: {inlineManifests: [{name: a, contents: '{{ .A }}'}]}"), ""},
		"literal variable":        {patch("machine:\n  env:\n    A: ${B} # ichor:literal\n"), ""},
		"vault references":        {patch("machine: {certSANs: ['op://a/b c/d', 'ref+vault://a#/b'], env: {A: 'x=ak://a/b', B: 'desktop://a'}}"), "unfilled-variable: .*op://a/b\nref.vault\nak://a/b"},
		"reference as a secret":   {patch(document + "ExtensionServiceConfig\nname: a\nenvironment: ['TS_AUTHKEY=op://orchard/tailscale/key']"), "unfilled-variable: .*op://"},
		"reference as a file":     {patch("machine: {files: [{op: create, path: /var/a, content: 'op://a/b/c'}, {op: create, path: /var/b, content: 'a: op://a/b/c'}]}"), "unfilled-variable: .*op://"},
		"kind after v1.9":         {input{patch: document + "EthernetConfig\nname: eth0", cluster: []string{"v1.13.6", "v1.9.5\n  contract: v1.9"}}, "error: document-version: .*EthernetConfig needs Talos v1.10"},
		"kind after v1.10":        {input{patch: document + "ZswapConfig", cluster: []string{"v1.13.6", "v1.10.5\n  contract: v1.10"}}, "error: document-version: .*ZswapConfig needs Talos v1.11"},
		"kind of v1.10":           {input{patch: document + "EthernetConfig\nname: eth0", cluster: []string{"v1.13.6", "v1.10.5\n  contract: v1.10"}}, ""},
		"deleted installer":       {patch("machine: {install: {image: {$patch: delete}}}"), "^patch.yaml:1:11: error: component-image: .*no installer image"},
		"replaced installer":      {input{patch: document + "UnattendedInstallConfig\n$patch: delete\n---\nmachine: {install: {disk: /dev/sda}}", cluster: talos114}, ""},
		"kept disk selector":      {input{patch: document + "UnattendedInstallConfig\nreboot: false", cluster: talos114}, ""},
		"private readyz":          {input{patch: document + "KubeAuthenticationConfig\nconfiguration: {anonymous: {enabled: false}}", cluster: append(controlPlanes, talos115...)}, "error: component-settings: .*KubePrism would use no API server"},
		"trustd too old":          {input{worker: "  talosVersion: v1.15.0\n  patches: [{inline: {machine: {features: {trustdCheckExtKeyUsage: true}}}}]\n", cluster: talos114}, "error: document-version: w-1: .*every control plane"},
		"contract v1.15":          {input{cluster: talos115}, ""},
		"file without op":         {patch("machine: {files: [{path: /var/a, content: a}]}"), "error: machine-files"},
		"worker taint":            {inline("{machine: {nodeTaints: {a: 'b:NoSchedule'}}}"), "error: node-restriction"},
		"one hostname":            {patch(document + "HostnameConfig\nauto: 'off'\nhostname: node"), "^patch.yaml:4:11: error: unique-hostname: cp-1 and w-1"},
		"one short hostname":      {input{controlPlane: east, worker: west}, `error: unique-hostname: .*"n1"`},
		"registerWithFQDN":        {input{controlPlane: east, worker: west, patch: "machine: {kubelet: {registerWithFQDN: true}}"}, ""},
		"newer kind":              {input{patch: resolver, cluster: []string{"v1.13.6", "v1.11.5\n  contract: v1.11"}}, "document-version: .*ResolverConfig needs Talos v1.12"},
		"supported kind":          {patch(resolver), ""},
		"patched installer":       {patch("machine: {install: {image: 'ghcr.io/siderolabs/installer:v1.9.0'}}"), "dead-field\ncontract-version\nkubernetes-version\ntalos-skew"},
		"future installer":        {patch("machine: {install: {image: 'example.com/installer:v1.99.0'}}"), "dead-field\nerror: talos-version"},
		"patched kubelet":         {patch("machine: {kubelet: {image: 'example.com/kubelet:v1.20.0'}}"), "error: kubernetes-version"},
		"supported images":        {patch("machine: {kubelet: {image: 'example.com/kubelet:v1.35.0'}, install: {image: 'example.com/installer:v1.13.5'}}"), "error: dead-field: spec.talosVersion\n^patch.yaml:1:28: warning: pinned-image: .*kubelet at v1.35.0"},
		"untagged image":          {patch("machine: {kubelet: {image: 'example.com:5000/kubelet'}}"), "^patch.yaml:1:28: warning: pinned-image: .*kubelet without a version.*v1.36.2.*mirror"},
		"mirrored image":          {patch("machine: {kubelet: {image: 'example.com/kubelet:v1.36.2'}}"), ""},
		"deleted kubelet":         {patch("machine: {kubelet: {$patch: delete}}"), "^patch.yaml:1:21: error: component-image: cp-1 and w-1: kubelet has no image"},
		"deleted image":           {input{patch: "cluster: {scheduler: {image: {$patch: delete}}}", cluster: controlPlanes}, "^patch.yaml:1:.*component-image: cp-1: kube-scheduler"},
		"deleted API server":      {input{patch: "cluster: {apiServer: {$patch: delete}}", cluster: controlPlanes}, "component-image: cp-1: kube-apiserver"},
		"deleted proxy":           {input{patch: document + "KubeProxyConfig\n$patch: delete", cluster: append(controlPlanes, "v1.13.6", "v1.14.1\n  contract: v1.14")}, "^patch.yaml:3:1: .*component-image: .*enabled: false"},
		"disabled proxy":          {input{patch: "cluster: {proxy: {disabled: true, image: {$patch: delete}}}", cluster: controlPlanes}, ""},
		"patched subnet":          {patch("cluster: {network: {podSubnets: [10.0.0.0/16]}}"), "warning: address-in-network: .*endpoint\nwarning: address-in-network: .*address"},
		"overlapping subnets":     {patch("cluster: {network: {podSubnets: [10.100.0.0/16]}}"), "error: networks: .*overlap"},
		"machine's image":         {input{worker: "  install: {image: factory.example.com/metal-installer/with-gpu}\n"}, ""},
		"JSON patch of a list":    {input{patch: "[{op: replace, path: /cluster/apiServer/admissionControl, value: []}]", cluster: controlPlanes}, "no direct strategic-merge form"},
		"JSON append":             {patch("[{op: add, path: /cluster/network/podSubnets/-, value: 'fd00::/56'}]"), "no direct strategic-merge form"},
		"JSON patch of a text":    {patch("[{op: add, path: /machine/sysctls/a, value: b}]"), "write instead: {machine: {sysctls: {a: b}}}"},
		"doubled dollar":          {patch("cluster: {apiServer: {admissionControl: {$$patch: delete}}}"), `config: .*write \$patch`},
		"doubled in a map":        {patch("machine: {sysctls: {$$patch: delete}}"), `write \$patch`},
		"SOPS":                    {patch("machine: {env: {A: 'ENC[AES256_GCM,data:AA]'}}\nsops: {version: 3.9.0}"), "encrypted with SOPS.*sops decrypt.*ichor secrets seal"},
		"extension's token":       {patch(document + "ExtensionServiceConfig\nname: a\nenvironment: [TUNNEL_TOKEN=canary7Qm2Xv9, TOKEN_FILE=/var/token, LEVEL=information]"), "secret-in-clear: .*TUNNEL_TOKEN"},
		"proxy password":          {patch("machine: {env: {https_proxy: 'http://me:canary7Qm2@proxy', http_proxy: 'http://proxy'}}"), "secret-in-clear: .*https_proxy"},
		"cloud token":             {input{patch: document + "HCloudVIPConfig\nname: 192.0.2.9\nlink: eth0\napiToken: canary7Qm2", cluster: controlPlanes}, "^patch.yaml:5:11: error: secret-in-clear: .*apiToken"},
		"old-form cloud token":    {input{patch: "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 192.0.2.9, hcloud: {apiToken: canary7Qm2}}}]}}", cluster: controlPlanes}, "secret-in-clear: .*apiToken"},
		"beside a deletion":       {input{patch: "machine: {certSANs: {$patch: delete}, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 192.0.2.9, hcloud: {apiToken: canary7Qm2}}}]}}", cluster: controlPlanes}, "secret-in-clear: .*apiToken"},
		"after empty documents":   {patch("---\n# A comment.\n---\n" + document + "SideroLinkConfig\napiUrl: https://a.example.com/\nuniqueToken: canary7Qm2\n---\n"), "secret-in-clear: .*uniqueToken"},
		"join token":              {patch(document + "SideroLinkConfig\napiUrl: https://link.example.com/?jointoken=canary7Qm2"), "secret-in-clear: .*a URL"},
		"mirror password":         {patch(document + "RegistryMirrorConfig\nname: a.example.com\nendpoints: [{url: 'https://robot:canary7Qm2@b.example.com'}]"), "secret-in-clear: .*a URL"},
		"manifest password":       {inline("{cluster: {extraManifests: ['https://robot:canary7Qm2@b.example.com/a.yaml']}}"), "^w-1.yaml.*secret-in-clear: .*a URL"},
		"unique token":            {patch(document + "SideroLinkConfig\napiUrl: https://link.example.com/\nuniqueToken: canary7Qm2"), "secret-in-clear: .*uniqueToken"},
		"no credentials":          {patch("cluster: {inlineManifests: [{name: a, contents: '# ssh://git@a:22/b --tls-secret=ca-1 https://u:${P}@a?token=$TOKEN'}]}"), ""},
		"repeated file":           {input{patch: containerd, worker: "  patches: [{inline: " + containerd + "}]\n"}, "^w-1.yaml.*warning: machine-files: w-1: .*patch.yaml.*w-1.yaml.*merge their contents"},
		"appended file":           {patch("machine: {files: [{op: create, path: /var/a, content: a}, {op: append, path: /var/a, content: b}]}"), ""},
		"Talos warning":           {patch("machine: {install: {extensions: [{image: 'example.com/a:1'}]}}"), "^patch.yaml:1:21: warning: talos-warning: .*deprecated"},
		"no port":                 {input{cluster: []string{"10.0.0.10:6443", "10.0.1.1"}}, "warning: endpoint-port: .*https://10.0.1.1:6443"},
		"load balancer":           {input{cluster: []string{":6443", ""}}, ""},
		"no port on a VIP":        {input{patch: document + "Layer2VIPConfig\nname: 10.0.0.10\nlink: eth0", cluster: append(controlPlanes, ":6443", "")}, "endpoint-port"},
	} {
		t.Run(name, func(t *testing.T) {
			fleet := test.load(t)
			got, err := validate.RenderChange(input{}.load(t), fleet, nil, nil)
			require.NoError(t, err)
			validate.Sort(got.Findings)
			want := strings.FieldsFunc(test.want, func(r rune) bool { return r == '\n' })
			require.Len(t, got.Findings, len(want))
			for n, f := range got.Findings {
				require.Regexp(t, want[n], f.String())
				require.NotContains(t, f.Message, "canary")
				if f.Rule == validate.RuleConfig {
					return // It was never valid.
				}
			}
			test.worker += "  labels: {rack: a}\n"
			for _, base := range []*schema.Fleet{nil, fleet} {
				refusals, err := validate.NewConfigFindings(base, test.load(t), "prod", nil)
				require.NoError(t, err)
				require.Empty(t, refusals, "the agent must keep accepting a fleet that already has this input")
			}
		})
	}
}

func TestRenderConfigs_EncryptedPatch(t *testing.T) {
	key := fleettest.NewKey()
	fleet := input{
		patch:  key.Encrypt("machine: {env: {A_TOKEN: canary7Qm2Xv9, B: 'x${canary}'}}\n---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\nhostname: canary.example.com"),
		worker: "  patches: [{inline: {machine: {env: {SLOT: 007}}}}]\n",
	}.load(t)
	got, err := validate.RenderConfigs(fleet, nil)
	require.NoError(t, err)
	require.Len(t, got.Findings, 1, "the other patches are checked without an identity")

	got, err = validate.RenderConfigs(fleet, key.Identities)
	require.NoError(t, err)
	var rules []string
	for _, f := range got.Findings {
		rules = append(rules, f.Rule)
		require.NotContains(t, f.Message, "canary")
	}
	require.ElementsMatch(t, []string{"unquoted-value", "unfilled-variable", "unique-hostname"}, rules)
}

func TestImportBundle_SOPS(t *testing.T) {
	_, err := render.ImportBundle([]byte("cluster: {id: 'ENC[AES256_GCM,data:AA]'}\nsops: {version: 3.9.0}"))
	require.ErrorContains(t, err, "sops decrypt FILE | ichor secrets import -")
}

func TestCheckCredentials(t *testing.T) {
	key := fleettest.NewKey()
	backup := &schema.TalosEtcdBackup{Source: schema.Source{Position: schema.Position{File: "backup.yaml"}}}
	backup.Spec.Destination.S3 = &schema.S3Destination{Credentials: &schema.FileRef{File: "s3.age"}}
	for text, findings := range map[string]int{"accessKeyID: a\nsecretAccessKey: b": 0, "acessKeyID: a\nsecretAccessKey: b": 1} {
		fleet := &schema.Fleet{Backups: []*schema.TalosEtcdBackup{backup}, Tree: fstest.MapFS{"s3.age": {Data: []byte(key.Encrypt(text))}}}
		require.Len(t, validate.CheckCredentials(fleet, key.Identities), findings)
		require.Empty(t, validate.CheckCredentials(fleet, fleettest.NewKey().Identities))
	}
}
