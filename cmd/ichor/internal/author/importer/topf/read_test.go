package topf

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/template"

	"filippo.io/age"
	"github.com/Masterminds/sprig/v3"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
)

// This contract has no slow RSA key.
var bundle = sync.OnceValues(func() (*secrets.Bundle, error) { return secrets.NewBundle(secrets.NewClock(), config.TalosVersion1_6) })

// repository holds topf's files. In them, SOPS(x) is an encrypted value and ref+echo://x, op://x and
// $VARIABLE_x are references to the secret x. With a file named offline, templates get no runtime data.
type repository map[string]string

var (
	encryptedValue = regexp.MustCompile(`SOPS\(([^)]*)\)`)
	echoReference  = regexp.MustCompile(`ref\+echo://|op://|\$VARIABLE_`)
)

func lab(t testing.TB) repository {
	archive, err := txtar.ParseFile("testdata/lab.txtar")
	require.NoError(t, err)
	r := repository{}
	for _, file := range archive.Files {
		r[file.Name] = string(file.Data)
	}
	return r
}

const kind = "apiVersion: v1alpha1\nkind: "

// lab114 is lab for Talos 1.14, with only the patches for hostnames and links.
func lab114(t testing.TB) repository {
	r := lab(t)
	maps.DeleteFunc(r, func(name, _ string) bool {
		return strings.Contains(name, "/") && !strings.HasPrefix(name, "all/01") && !strings.HasPrefix(name, "all/20")
	})
	r.edit("topf.yaml", "1.13.6", "1.14.1")
	return r
}

func (r repository) decrypted(name string) string {
	return encryptedValue.ReplaceAllString(r[name], "$1")
}

func (r repository) edit(name, old, replacement string) {
	r[name] = strings.Replace(r[name], old, replacement, 1)
}

// render does what `topf render` does. The environment has one value for every variable.
func (r repository) render(t *testing.T, dir, environment string) {
	var s settings
	require.NoError(t, yaml.Unmarshal([]byte(echoReference.ReplaceAllString(r.decrypted("topf.yaml"), "")), &s))
	keys, err := bundle()
	require.NoError(t, err)
	id, err := schematic.ID([]byte(r["schematic.yaml"]))
	require.NoError(t, err)
	contract, err := config.ParseContractFromVersion(s.TalosVersion)
	require.NoError(t, err)
	input, err := generate.NewInput(s.ClusterName, s.ClusterEndpoint, s.KubernetesVersion, generate.WithSecretsBundle(keys),
		generate.WithVersionContract(contract), generate.WithInstallImage(schema.FactoryInstaller+"/"+id+":v"+s.TalosVersion))
	require.NoError(t, err)
	if contract.MultidocKubernetesConfigSupported() {
		input.Options.InstallDisk = "/dev/sda" // Without a disk, there is no installer.
	}
	for _, n := range s.Nodes {
		self := n.forTemplates()
		if r["offline"] == "" {
			self.RuntimeData = runtimeData{TalosVersion: s.TalosVersion, SchematicID: id, Stage: "running"}
		}
		provider, err := input.Config(map[string]machine.Type{"worker": machine.TypeWorker, "control-plane": machine.TypeControlPlane}[n.Role])
		require.NoError(t, err)
		for _, scope := range []string{"all/", n.Role + "/", "node/" + n.Host + "/"} {
			for _, name := range slices.Sorted(maps.Keys(r)) {
				if !strings.HasPrefix(name, scope) {
					continue
				}
				var text bytes.Buffer
				parsed := template.Must(template.New("").Funcs(sprig.TxtFuncMap()).Funcs(template.FuncMap{"env": func(string) string { return environment }}).
					Parse(echoReference.ReplaceAllString(r.decrypted(name), "")))
				require.NoError(t, parsed.Execute(&text, map[string]any{"Node": self, "Data": s.Data, "ClusterName": s.ClusterName, "TalosVersion": s.TalosVersion}))
				for document := range strings.SplitSeq(text.String(), "\n---\n") {
					provider, err = configdiff.Apply(provider, []byte(document))
					require.NoError(t, err, name)
				}
			}
		}
		text, err := provider.EncodeString(encoder.WithComments(encoder.CommentsDisabled))
		require.NoError(t, err)
		write(t, filepath.Join(dir, n.Host+".yaml"), text)
	}
}

func write(t *testing.T, name, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
	require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
}

// options writes the files and the rendered configs. Git ignores the files that have "ignored" in their name.
func (r repository) options(t *testing.T, environment string) Options {
	dir := t.TempDir()
	for name, text := range r {
		if encryptedValue.MatchString(text) {
			text = encryptedValue.ReplaceAllString(text, "'ENC[AES256_GCM,type:str]'") + "sops:\n  mac: ENC[AES256_GCM,type:str]\n"
		}
		write(t, filepath.Join(dir, name), text)
	}
	r.render(t, filepath.Join(dir, "output"), environment)
	return Options{File: filepath.Join(dir, "topf.yaml"), Rendered: filepath.Join(dir, "output"), Files: importer.Files{
		ReadFile: os.ReadFile,
		Decrypt: func(name string) ([]byte, error) {
			return []byte(r.decrypted(filepath.ToSlash(name[len(dir)+1:]))), nil
		},
		Private: func(name string) (string, error) {
			return map[bool]string{true: "Git ignores the file"}[strings.Contains(name[len(dir):], "ignored")], nil
		},
	}}
}

// imported is a fleet. Build has compared it with the configs.
type imported struct {
	files map[string]string
	// encrypted is the plain text of the encrypted patches.
	encrypted string
	notes     string
}

func importWith(t *testing.T, options Options) imported {
	source, err := Read(t.Context(), options)
	require.NoError(t, err)
	fleet, err := importer.Build(t.Context(), source, importer.Options{})
	require.NoError(t, err)
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	files, err := fleet.Files([]sealed.Recipient{{Recipient: key.Recipient(), Text: key.Recipient().String()}})
	require.NoError(t, err)
	identities, err := sealed.ParseIdentities("key", []byte(key.String()))
	require.NoError(t, err)
	result := imported{files: map[string]string{}, notes: strings.Join(fleet.Notes, "\n")}
	for name, text := range files {
		result.files[name] = string(text)
		if strings.HasPrefix(name, "patches/") && strings.HasSuffix(name, ".age") {
			plain, _, err := identities.Open(name, text)
			require.NoError(t, err)
			result.encrypted += string(plain)
		}
	}
	return result
}

// readable returns all that can be read without a key.
func (i imported) readable() string { return fmt.Sprint(i.files, i.notes) }

func (i imported) patches() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(i.files)), func(name string) bool { return !strings.HasPrefix(name, "patches/") })
}

func TestRead_AddressMethods(t *testing.T) {
	r := lab(t)
	r["all/60-address.yaml.tpl"] = "# The address\nmachine:\n  nodeAnnotations:\n    example.com/cidr: {{ .Node.IP.String }}/24\n"
	r["all/61-family.yaml.tpl"] = "{{ if .Node.IP.Is4 }}\nmachine: {nodeAnnotations: {example.com/family: v4}}\n{{ end }}\n"
	r["all/62-next.yaml.tpl"] = "machine:\n  nodeAnnotations:\n    example.com/next: {{ .Node.IP.Next }}\n    example.com/net: {{ .Node.IP.Prefix 24 }}\n"
	r["node/retired/a.yaml"] = "machine: {}"
	options := r.options(t, "")
	write(t, filepath.Join(filepath.Dir(options.File), "all/notes.txt"), "text")
	fleet := importWith(t, options)
	require.Regexp(t, `(?s)^# The address.*cidr: \${{ machine.host }}/24`, fleet.files["patches/all/60-address.yaml"], fleet.notes)
	require.Contains(t, fleet.files["cluster.yaml"], `!machine.host.contains(":")`)
	require.Regexp(t, `(?s)next: 10.0.0.\d+\n.*net: 10.0.0.0/24`, fleet.files["patches/machines/cp/62-next.yaml"])
	require.NotContains(t, fleet.notes, "cannot evaluate")
	require.Regexp(t, `(?s)notes.txt: skipped.*retired: skipped`, fleet.notes)
}

func TestRead_KeepsFilesAndConvertsTemplates(t *testing.T) {
	r := lab(t)
	fleet := importWith(t, r.options(t, ""))
	require.Equal(t, []string{
		"patches/all/10-cluster.yaml", "patches/all/20-link-2.yaml", "patches/all/20-link.yaml", "patches/all/30-modules.yaml", "patches/all/40-sysctls.yaml",
		"patches/controlplane/admission-2.yaml", "patches/controlplane/admission.yaml",
		"patches/machines/cp/50-annotation.yaml", "patches/machines/w1/50-annotation.yaml", "patches/machines/w1/tuning/swap.yaml",
		"patches/machines/w2/50-annotation.yaml", "patches/worker/labels.yaml",
	}, fleet.patches(), fleet.notes)
	require.Equal(t, r["all/40-sysctls.yaml"], fleet.files["patches/all/40-sysctls.yaml"])
	require.Equal(t, r["schematic.yaml"], fleet.files["schematics/default.yaml"])
	for name, want := range map[string]string{
		"patches/all/10-cluster.yaml":            `^# Shared by all machines.\s+machine:\n  certSANs: \${{ values.names }}\n$`,
		"patches/all/20-link.yaml":               `(?s)^# The first port.*mtu: \${{ values.nodeNetwork.mtu }} # Jumbo.*\${{ machine.host }}/24.*"\${{ values.network.gateway }}"`,
		"patches/all/30-modules.yaml":            `values.modules.map\(item, {"name": item}\)`,
		"patches/machines/w1/50-annotation.yaml": `W1 # Read by the inventory`,
		"cluster.yaml":                           `(?s)^# From the patch 10-cluster, which set cluster.network.cni:\n# Cilium.*cni: none.*gateway: 10.0.0.254.*when: machine.role == "controlplane".*when: size\(values.modules\) > 0`,
		"machines/cp.yaml":                       `modules: \[\]`,
		"machines/w1.yaml":                       `(?s)node-role.kubernetes.io/worker.*mtu: 9000`,
		"machines/w2.yaml":                       `(?s)hostname: w2.*disk: /dev/vda`,
	} {
		require.Regexp(t, want, fleet.files[name], name)
	}
	require.NotContains(t, fleet.files["cluster.yaml"], "unused")
	require.Contains(t, fleet.notes, "50-annotation.yaml.tpl: the template is replaced by its current result")
}

func TestRead_Talos114(t *testing.T) {
	r := lab114(t)
	r["all/00-install.yaml.tpl"] = kind + "UnattendedInstallConfig\nprovisioning:\n  wipe: false\n  diskSelector:\n    match: disk.dev_path == \"{{ .Node.Data.disk }}\"\n"
	r["control-plane/cni.yaml"] = kind + "KubeFlannelCNIConfig\n$patch: delete\n---\n" + kind + "KubeNodeConfig\ntaints: {$patch: delete}\n"
	r["worker/key.yaml"] = kind + "EnvironmentConfig\nvariables: {A: SOPS(planted)}\n"
	fleet := importWith(t, r.options(t, ""))
	require.Equal(t, []string{"patches/all/20-link-2.yaml", "patches/all/20-link.yaml", "patches/worker/key.age"}, fleet.patches(), fleet.notes)
	require.Regexp(t, `(?s)contract: v1.14.*schedulable: true.*schematic:.*disk: /dev/sda.*cni: none`, fleet.files["cluster.yaml"])
}

// The nodes are the authority: they may have drifted from the files, and Ichor may refuse a file.
func TestRead_GeneratesWhatFilesDoNotExplain(t *testing.T) {
	r := lab(t)
	r["worker/identity.yaml"] = "machine: {token: abcdef.0123456789abcdef, time: {disabled: true}}\n"
	options := r.options(t, "")
	dir := filepath.Dir(options.File)
	r["worker/identity.yaml"] = "machine: {time: {disabled: true}}\n"
	r["all/99-drift.yaml"] = "machine: {sysctls: {vm.swappiness: '5'}}\n"
	delete(r, "node/w1/tuning/swap.yaml")
	r.render(t, options.Rendered, "")
	rendered := options.Rendered
	options.Rendered, options.ReadNodes = "", func(addresses []string) (*importer.Source, error) {
		require.Equal(t, []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, addresses)
		source, configs, err := importer.LoadConfigs(t.Context(), options.Files, rendered)
		for i, c := range configs {
			source.Nodes = append(source.Nodes, &importer.Node{Origin: addresses[i], Endpoint: addresses[i], Config: c.Provider, TalosVersion: "v1.13.6"})
		}
		return source, err
	}
	fleet := importWith(t, options)
	require.Contains(t, fleet.notes, filepath.Join(dir, "worker", "identity.yaml")+": generated patches replace this patch")
	require.Contains(t, fleet.notes, "of unknown origin: machine.sysctls, machine.time")
	require.NotContains(t, fleet.patches(), "patches/machines/w1/tuning/swap.yaml")
	require.Contains(t, fleet.notes, "swap.yaml: a setting in machine.sysctls is removed from this patch")
	require.Contains(t, fleet.encrypted, `vm.swappiness: "5"`)
}

func TestRead_PlantedSecretsAreEncrypted(t *testing.T) {
	// A sink is a patch that puts %s into a field. Fields of the spec are the easiest to leak.
	sinks := []string{
		"machine:\n  nodeAnnotations:\n    example.com/a: %s\n",
		"machine:\n  certSANs:\n    - %s\n",
		"machine:\n  nodeLabels:\n    example.com/a: %s\n",
		"cluster:\n  network:\n    dnsDomain: %s\n",
		"cluster:\n  clusterName: %s\n",
		"apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: %s\n",
		"apiVersion: v1alpha1\nkind: DummyLinkConfig\nname: %s\n",
	}
	data := func(value, action string) func(repository, string, string) (string, string) {
		return func(r repository, _, secret string) (string, string) {
			r.edit("topf.yaml", "unused: 1", "x: "+fmt.Sprintf(value, secret))
			return "x.yaml.tpl", action
		}
	}
	sources := []func(r repository, sink, secret string) (name, text string){
		func(_ repository, _, secret string) (string, string) { return "x.yaml", "SOPS(" + secret + ")" },
		func(_ repository, _, secret string) (string, string) { return "x-ignored.yaml", secret },
		func(_ repository, _, secret string) (string, string) { return "x.yaml", "ref+echo://" + secret },
		func(_ repository, _, secret string) (string, string) { return "x.yaml", "op://" + secret },
		func(repository, string, string) (string, string) { return "x.yaml.tpl", `{{ env "X" }}` },
		data("SOPS(%s)", "{{ .Data.x }}"),
		data("{a: [SOPS(%s)]}", `{{ index .Data.x.a 0 | trimPrefix "p" }}`),
		data("ref+echo://%s", `{{ index .Data "x" | default "a" }}`),
		data("$VARIABLE_%s", "{{ .Data.x }}"),
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i, source := range sources {
		for _, j := range []int{i % len(sinks), random.IntN(len(sinks))} {
			r, secret := lab(t), fmt.Sprintf("p%08x", random.Uint32())
			name, value := source(r, sinks[j], secret)
			scope := []string{"all/", "worker/", "node/w1/"}[random.IntN(3)]
			if strings.Contains(sinks[j], "Hostname") {
				scope = "node/w1/"
			} else if strings.HasPrefix(sinks[j], "cluster") {
				scope = "all/"
			}
			r[scope+name] = fmt.Sprintf(sinks[j], value)
			options := r.options(t, secret)
			config, err := fs.ReadFile(os.DirFS(options.Rendered), "w1.yaml")
			require.NoError(t, err)
			require.Contains(t, string(config), secret[1:])
			fleet := importWith(t, options)
			require.NotContains(t, fleet.readable(), secret[1:], "source %d, sink %d", i, j)
			require.Contains(t, fleet.files["patches/all/20-link.yaml"], "values.network.gateway", "plain files stay plain")
		}
	}
}

func TestRead_SecretSettings(t *testing.T) {
	r := lab(t)
	r.edit("topf.yaml", "ip: 10.0.0.2", "ip: SOPS(10.0.0.2)")
	r.edit("topf.yaml", "https://10.0.0.10:6443", "SOPS(https://planted.example.com:6443)")
	r.edit("topf.yaml", "10.0.0.254", "SOPS(10.0.0.253)")
	options := r.options(t, "")
	_, err := Read(t.Context(), options)
	require.ErrorContains(t, err, "these are secret: nodes.ip")

	options.Public = []string{"nodes.ip"}
	fleet := importWith(t, options)
	require.NotRegexp(t, `planted|10\.0\.0\.253`, fleet.readable())
	require.Contains(t, fleet.files["patches/machines/w1/20-link.yaml"], "mtu: 9000 # Jumbo")
	require.Equal(t, 1, strings.Count(fleet.encrypted, "10.0.0.253"))

	options.Public = []string{"nodes.ip", "data.network"}
	require.Contains(t, importWith(t, options).files["cluster.yaml"], "gateway: 10.0.0.253")
}

func TestRead_Refuses(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"topf.yaml", "clusterName: a\nendpoint: https://a:6443\n", "topf.yaml is a talhelper configuration"},
		{"topf.yaml", "clusterEndpoint: a\nnodes: [\n", "topf.yaml:3: the file is not valid YAML: did not find expected node content"},
		{"topf.yaml", "clusterEndpoint: a\nnodes:\n\t- host: a\n", "topf.yaml:3: the file is not valid YAML: found character that cannot start any token"},
		{"topf.yaml", "clusterEndpoint: a\ndata:\n  a: b\n\tc: d\n", "topf.yaml:4: the file is not valid YAML: found a tab character"},
		{"topf.yaml", "clusterEndpoint: a\nnodes: planted\n", "topf.yaml:2: a value has the wrong type"},
		{"topf.yaml", "clusterEndpoint: a\nnodes:\n- host: ../a\n", "topf.yaml:3: each node needs a host"},
		{"topf.yaml", "clusterEndpoint: a\nnodes:\n- host: w3\n", "has no config for w3"},
		{"all/deep.yaml", "a:\n  b: " + strings.Repeat("[", 200) + strings.Repeat("]", 200), "deep.yaml:2: the YAML is nested"},
		{"all/large.yaml.tpl", strings.Repeat("#\n", 5<<20), "large.yaml.tpl: the file is larger than 8 MiB"},
		{"all/loop.yaml.tpl", "\n{{ range 1000000000 }}{{ end }}", "loop.yaml.tpl:2: the template takes more than"},
	} {
		options := lab(t).options(t, "")
		write(t, filepath.Join(filepath.Dir(options.File), c.name), c.text)
		_, err := Read(t.Context(), options)
		require.ErrorContains(t, err, c.want)
	}
}
