package talhelper

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// planting is a talconfig with its files.
type planting struct {
	*rand.Rand
	files              map[string]string
	top, node, patches []string
	talconfig          string
	secrets            []string
}

// secret returns a new word. It is short, so only its provenance can keep it out of plain files.
func (p *planting) secret() string {
	word := []byte("zq")
	for range 6 {
		word = append(word, byte('a'+p.IntN(26)))
	}
	p.secrets = append(p.secrets, string(word))
	return string(word)
}

// variable returns a reference to a variable with a secret value.
func (p *planting) variable(value string) string {
	name := fmt.Sprint("V", p.Uint32())
	switch line := name + ": " + value + "\n"; p.IntN(4) {
	case 0:
		p.files["talenv.sops.yaml"] += line
	case 1:
		p.files["private/talenv.yaml"] += line
	case 2:
		p.files["$"+name] = value
	default:
		p.files["talenv.yaml"] += fmt.Sprintf("%s_PASSWORD: %s\n%[1]s_A: ${%[1]s_PASSWORD}\n%[1]s: ${%[1]s_A}\n", name, value)
	}
	return "${" + name + "}"
}

// file adds a file whose placeholder § is a secret, and returns a reference to it.
func (p *planting) file(text string) string {
	name := fmt.Sprintf([]string{"f%d.sops.yaml", "private/f%d.yaml", "f%d.yaml"}[p.IntN(3)], p.Uint32())
	value := p.secret()
	if !strings.Contains(name, "sops") && !strings.Contains(name, "private") {
		value = p.variable(value)
	}
	p.files[name] = strings.ReplaceAll(text, "§", value)
	return "'@" + name + "'"
}

func (p *planting) fill(text string) string {
	return strings.ReplaceAll(text, "§", p.variable(p.secret()))
}

func (p *planting) patch(text string) string {
	if p.IntN(3) == 0 {
		return fmt.Sprintf("%q", p.fill(text))
	}
	return p.file(text)
}

func sinks() (all []func(*planting)) {
	for _, text := range []string{
		"domain: §.local", "additionalMachineCertSans: [a.org, '§.org']", "additionalApiServerCertSans: ['§']",
		"cniConfig: {name: custom, urls: ['https://a.org/§']}", "imageFactory: {registryURL: '§.org'}",
		"controlPlane: {certSANs: ['§']}",
	} {
		all = append(all, func(p *planting) { p.top = append(p.top, p.fill(text)) })
	}
	for _, text := range []string{
		"nodeLabels: {<<: {a: 'x§'}, b: plain}", "nodeTaints: {'§': NoSchedule}", "kernelModules: [{name: a, parameters: ['p=§']}]",
		"installDiskSelector: {model: '§'}", "extensionServices: [{name: a, environment: ['A=§']}]", "userVolumes: [{name: '§', volumeType: directory}]",
		"networkInterfaces: [{deviceSelector: {driver: '§'}, dhcp: true}]",
		"ingressFirewall: {rules: [{name: '§', portSelector: {ports: [1], protocol: tcp}, ingress: [{subnet: 10.0.0.0/8}]}]}",
	} {
		all = append(all, func(p *planting) {
			if !strings.HasPrefix(text, "userVolumes") || !strings.Contains(p.talconfig, "v1.11") {
				p.node = append(p.node, p.fill(text))
			}
		})
	}
	for _, text := range []string{
		"machine: {sysctls: {a: &a '§', b: *a}}", "machine: {sysfs: {'k.§': v}}", "machine: {kubelet: {extraArgs: {a: '§'}}}",
		"{apiVersion: v1alpha1, kind: KmsgLogConfig, name: a, url: 'tcp://§:1'}",
		"{apiVersion: v1alpha1, kind: KmsgLogConfig, name: '§', url: 'tcp://a:1'}",
		"[{op: add, path: /machine/udev, value: {rules: ['§']}}]",
	} {
		all = append(all, func(p *planting) { p.patches = append(p.patches, p.patch(text)) })
	}
	for _, edit := range [][2]string{{"lab", "§"}, {"10.0.0.10", "§.org"}, {": cp", ": §"}} {
		all = append(all, func(p *planting) { p.talconfig = strings.Replace(p.talconfig, edit[0], p.fill(edit[1]), 1) })
	}
	return append(all,
		func(p *planting) {
			p.node = append(p.node, "machineFiles: [{path: /var/a, op: create, content: "+p.file("a: §")+"}]")
		},
		func(p *planting) {
			p.top = append(p.top, "inlineManifests: [{name: a, contents: "+p.file("a: §")+"}]")
		},
		func(p *planting) { // A JSON patch and a template copy a secret.
			p.patches = append(p.patches, p.patch("machine: {time: {servers: ['§']}}"),
				"'machine: {registries: {mirrors: {a.org: {endpoints: [https://a.org]}}}}'",
				"'[{op: copy, from: /machine/time/servers/0, path: /machine/registries/mirrors/a.org/endpoints/0}]'")
			p.top = append(p.top, `patches: ['machine: {env: {COPY: "{{ index .MachineConfig.MachineTime.TimeServers 0 | upper }}"}}']`)
		},
	)
}

func TestImport_PlantedSecretsFollowTheirValue(t *testing.T) {
	all := sinks()
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := &planting{Rand: rand.New(rand.NewPCG(seed, 1)), files: map[string]string{"talenv.yaml": "", "talenv.sops.yaml": "", "private/talenv.yaml": ""}}
			p.talconfig = strings.NewReplacer("v1.13.6", []string{"v1.11.6", "v1.13.6", "v1.14.1"}[seed%3], "v1.36.2", "v1.34.2").Replace(minimal)
			for _, sink := range all {
				if p.IntN(2) == 0 {
					sink(p)
				}
			}
			// One patch has an ordinary word both as a secret and as plain text.
			word := []string{"talos", "metal", "sda", "factory", "installer"}[p.IntN(5)]
			p.patches = append(p.patches, fmt.Sprintf(`"machine: {env: {ORDINARY: %s, HIDDEN: '%s'}}"`, word, p.variable(word)))
			p.node = append(p.node, "patches: ["+strings.Join(p.patches, ", ")+"]")
			p.files["talconfig.yaml"] = p.talconfig + "    " + strings.Join(p.node, "\n    ") + "\n" + strings.Join(p.top, "\n")

			options := inMemory(t, p.files)
			options.EnvFiles = []string{"talenv.yaml", "talenv.sops.yaml", "private/talenv.yaml"}
			plain, encrypted, err := run(t, options)
			require.NoError(t, err, p.files["talconfig.yaml"])
			for _, secret := range p.secrets {
				require.NotContains(t, strings.ToLower(plain), secret)
				require.Contains(t, encrypted, secret)
			}
			require.Contains(t, plain, "ORDINARY: "+word)
			require.NotContains(t, plain, "HIDDEN")
			if talconfig := p.files["talconfig.yaml"]; !strings.Contains(talconfig, "registryURL") {
				require.Contains(t, plain, "image: factory.talos.dev/metal-installer/")
				require.NotContains(t, encrypted, "metal-installer")
			}
		})
	}
}

func TestImport_PrivateFiles(t *testing.T) {
	options := inMemory(t, map[string]string{"private/talconfig.yaml": minimal, "talconfig.yaml": minimal + "patches: ['@private/a.yaml']",
		"private/a.yaml": "\x00GITCRYPT\x00canary"})
	_, _, err := run(t, options)
	require.ErrorContains(t, err, "private/a.yaml: the file is still encrypted")

	options.File, options.SecretFile = "private/talconfig.yaml", "talsecret.sops.yaml"
	_, _, err = run(t, options)
	require.ErrorContains(t, err, "allow that with --public private/talconfig.yaml")
	options.Public = []string{"./private/talconfig.yaml"}
	_, _, err = run(t, options)
	require.NoError(t, err)
}

func TestImport_NormalizedSecrets(t *testing.T) {
	for _, version := range []string{"v1.11.6", "v1.13.6", "v1.14.1"} {
		plain, encrypted, err := run(t, inMemory(t, map[string]string{
			"talenv.sops.yaml": "DNS: FD00:0:0::77\nMTU: 0x2329\nPODS: 10.177.0.0/16\nDISK: /dev/disk/by-id/zq\nARG: zq",
			"talconfig.yaml": strings.NewReplacer("v1.13.6", version, "v1.36.2", "v1.34.2", "/dev/sda", "${DISK}").Replace(minimal) +
				"    nameservers: ['${DNS}']\n    networkInterfaces:\n    - interface: eth0\n      mtu: ${MTU}\n" +
				"    schematic: {customization: {extraKernelArgs: ['a=${ARG}']}}\nclusterPodNets: ['${PODS}']",
		}))
		require.NoError(t, err, version)
		for _, secret := range []string{"::77", "mtu: 9001", "10.177.", "by-id/zq"} {
			require.NotContains(t, plain, secret, version)
			require.Contains(t, encrypted, secret, version)
		}
		require.NotContains(t, plain, "a=zq", version)
	}
}
