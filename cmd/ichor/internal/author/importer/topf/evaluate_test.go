package topf

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/schema"
)

func TestRead_SecretDiskDoesNotPinInstaller(t *testing.T) {
	const install = kind + "UnattendedInstallConfig\nprovisioning:\n"
	const selector = install + "  diskSelector:\n    match: disk.wwid == \"{{ env \"WWID\" }}\"\n"
	for name, files := range map[string]repository{
		"alone":               {"all/disk.yaml.tpl": selector},
		"after a plain patch": {"all/disk.yaml.tpl": selector, "all/a.yaml": install + "  wipe: true\n"},
		"with a plain value":  {"all/disk.yaml.tpl": selector + "  wipe: true\n"},
		"for one role":        {"worker/disk.yaml.tpl": selector},
	} {
		t.Run(name, func(t *testing.T) {
			r := lab114(t)
			for name, text := range files {
				r[name] = text
			}
			fleet := importWith(t, r.options(t, "planted"))
			require.Contains(t, fleet.encrypted, `disk.wwid == "planted"`)
			require.NotContains(t, fleet.encrypted, "installer")
			require.NotRegexp(t, "planted|placeholder|does not follow|replace your patch files", fleet.readable())
			require.Contains(t, fleet.notes, `disk.yaml.tpl: Ichor cannot evaluate env "WWID" in line 5; an encrypted patch takes UnattendedInstallConfig.provisioning.diskSelector.match`)
		})
	}
}

func TestRead_DefaultDiskStaysPlain(t *testing.T) {
	r := lab114(t)
	r["worker/key.yaml"] = kind + "EnvironmentConfig\nvariables: {A: SOPS(planted)}\n"
	fleet := importWith(t, r.options(t, ""))
	require.Contains(t, fleet.files["cluster.yaml"], "disk: /dev/sda")
	require.NotContains(t, fleet.encrypted, "UnattendedInstallConfig")
}

func TestRead_EncryptsOnlyUnknownValues(t *testing.T) {
	const start = "# Read by the inventory.\nmachine:\n  nodeAnnotations:\n    example.com/known: plain # Stays.\n"
	const unknown = "    example.com/unknown: "
	for _, c := range []struct{ name, text, data, cause string }{
		{name: "environment", text: unknown + `{{ env "X" | lower | quote }}`, cause: `env "X" in line 5; an encrypted patch takes machine.nodeAnnotations.example.com/unknown from`},
		{name: "variable", text: "{{- $x := env \"X\" }}\n" + unknown + "a-{{ $x }} # {{ $x }}", cause: `env "X" in line 5;`},
		{name: "key", text: `    example.com/{{ env "X" }}: a`, cause: `env "X" in line 5;`},
		{name: "block", text: "{{- if env \"X\" }}\n" + unknown + "planted\n{{- end }}", cause: `env "X" in line 5;`},
		{name: "inline block", text: unknown + `{{ if env "X" }}planted{{ end }}`, cause: `env "X" in line 5;`},
		{name: "list", text: "  certSANs:\n    - {{ env \"X\" }}", cause: "takes machine.certSANs from"},
		{name: "reference", text: unknown + "ref+echo://planted", cause: "a ref+echo:// reference in line 5;"},
		{name: "data", text: unknown + "{{ .Data.x }}", data: "ref+echo://planted", cause: ".Data.x in line 5;"},
		{name: "optional data", text: unknown + `{{ index .Data "x" | default "a" }}`, data: "op://planted", cause: "evaluate data.x;"},
		{name: "incomplete document", text: "---\n" + kind + "VLANConfig\nname: eth0.7\nvlanID: 7\nparent: {{ env \"X\" }}", cause: "takes VLANConfig.parent from"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := lab(t)
			r["worker/mixed.yaml.tpl"] = start + c.text + "\n"
			if c.data != "" {
				r.edit("topf.yaml", "unused: 1", "x: "+c.data)
			}
			fleet := importWith(t, r.options(t, "planted"))
			require.Equal(t, start, fleet.files["patches/worker/mixed.yaml"], fleet.notes)
			require.Contains(t, fleet.notes, c.cause)
			require.NotContains(t, fleet.readable(), "planted")
			require.Contains(t, fleet.encrypted, "planted")
			require.NotContains(t, fleet.encrypted, "example.com/known")
		})
	}
}

func TestRead_NamesWhatStopsTemplate(t *testing.T) {
	options := lab(t).options(t, "")
	for name, text := range map[string]string{
		"field":    "machine:\n  nodeLabels: {a: {{ .Node.Rack }}}",
		"function": "\n\n{{ lookUp 1 }}",
		"syntax":   "\n{{ if }}",
		"ignored":  `machine: {nodeLabels: {planted: {{ env "planted" }}}}`,
	} {
		write(t, filepath.Join(filepath.Dir(options.File), "all", name+".yaml.tpl"), text)
	}
	fleet := importWith(t, options)
	for _, want := range []string{
		"field.yaml.tpl: Ichor cannot evaluate .Node.Rack in line 2;", "function.yaml.tpl: Ichor cannot evaluate lookUp in line 3;",
		"syntax.yaml.tpl: Ichor cannot evaluate the template in line 2;", "ignored.yaml.tpl: Ichor cannot evaluate a value in line 1;",
	} {
		require.Contains(t, fleet.notes, want)
	}
	require.NotContains(t, fleet.readable(), "planted")
}

const byVersion = `# Keep more images.
{{- if semverCompare ">= 1.14.0-0" .Node.RuntimeData.TalosVersion }}
apiVersion: v1alpha1
kind: KubeletConfig
config:
  imageGCHighThresholdPercent: 90
{{- else }}
machine: {kubelet: {extraConfig: {imageGCHighThresholdPercent: 90}}}
{{- end }}
`

func TestRead_RuntimeData(t *testing.T) {
	for want, r := range map[string]repository{"kind: KubeletConfig": lab114(t), "extraConfig": lab(t)} {
		// The cluster has one control plane, but the result suits those added later.
		r["control-plane/images.yaml.tpl"] = byVersion
		r["worker/booted.yaml.tpl"] = "machine: {sysctls: {a: '{{ with .Node.RuntimeData }}{{ .TalosVersion }} {{ .Stage }} {{ .SchematicID }}{{ end }}'}}"
		fleet := importWith(t, r.options(t, ""))
		require.Regexp(t, "(?s)^# Keep more images.*"+want, fleet.files["patches/controlplane/images.yaml"], fleet.notes)
		require.Regexp(t, `'1\.1[34]\.\d running [0-9a-f]{64}'`, fleet.files["patches/worker/booted.yaml"])
		require.NotRegexp(t, "cannot evaluate|generated patches", fleet.notes)
		require.Empty(t, fleet.encrypted)
	}
}

func TestRead_RuntimeDataOfUpgradedNodes(t *testing.T) {
	r := lab(t)
	r["all/images.yaml.tpl"] = byVersion
	options := r.options(t, "")
	rendered := options.Rendered
	options.Rendered, options.ReadNodes = "", func(addresses []string) (*importer.Source, error) {
		source, configs, err := importer.LoadConfigs(t.Context(), options.Files, rendered)
		for i, c := range configs {
			n := &importer.Node{Origin: addresses[i], Endpoint: addresses[i], Config: c.Provider, TalosVersion: "v1.14.1", Running: true}
			n.UUID = "00000000-0000-4000-8000-00000000000" + strings.TrimPrefix(addresses[i], "10.0.0.")
			n.Installation.Known, n.Installation.Schematic = true, schema.EmptySchematic
			source.Nodes = append(source.Nodes, n)
		}
		return source, err
	}
	fleet := importWith(t, options)
	require.Contains(t, fleet.files["patches/all/images.yaml"], "extraConfig", fleet.notes)
}

func TestRead_OfflineBranchKeepsItsSecret(t *testing.T) {
	r := lab(t)
	r["offline"] = "yes"
	r["all/x.yaml.tpl"] = `machine: {sysctls: {a: {{ if .Node.RuntimeData.Stage }}b{{ else }}{{ env "X" }}{{ end }}}}`
	fleet := importWith(t, r.options(t, "planted"))
	require.Contains(t, fleet.encrypted, "planted")
	require.NotContains(t, fleet.readable(), "planted")
}

func TestImport_SecretThatATemplateMovesStaysEncrypted(t *testing.T) {
	const head = "machine:\n  nodeAnnotations:\n"
	for name, text := range map[string]string{
		"set":   "{{- $_ := set .Data.network \"key\" .Data.x }}\n" + head + "    a: {{ .Data.network.key }}\n",
		"node":  "{{- $_ := set .Node.Data.network \"key\" .Data.x }}\n" + head + "    a: {{ .Node.Data.network.key }}\n",
		"merge": "{{- $_ := merge .Data.network .Data.y }}\n" + head + "    a: {{ .Data.network.z }}\n",
	} {
		t.Run(name, func(t *testing.T) {
			r := lab(t)
			r["worker/mixed.yaml.tpl"] = text
			r.edit("topf.yaml", "unused: 1", "x: SOPS(planted)\n  y:\n    z: SOPS(planted)")
			for file, content := range importWith(t, r.options(t, "")).files {
				require.NotContains(t, content, "planted", file)
			}
		})
	}
}
