package talhelper

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/test/support/fleettest"
)

var update = flag.Bool("update", false, "rewrite the expected fleets")

const minimal = `clusterName: lab
talosVersion: v1.13.6
kubernetesVersion: v1.36.2
endpoint: https://10.0.0.10:6443
nodes:
  - hostname: cp
    ipAddress: 10.0.0.11
    controlPlane: true
    installDisk: /dev/sda
`

// inMemory serves files. Those named *.sops.* appear encrypted, and those in private/ ignored.
func inMemory(t testing.TB, files map[string]string) Options {
	bundle, err := fleettest.Bundle().Marshal()
	require.NoError(t, err)
	files["talsecret.sops.yaml"] = string(bundle)
	return Options{
		File:    "talconfig.yaml",
		Getenv:  func(name string) string { return files["$"+name] },
		Decrypt: func(name string) ([]byte, error) { return []byte(files[name]), nil },
		Private: func(name string) (string, error) {
			if strings.HasPrefix(name, "private/") {
				return "Git ignores the file", nil
			}
			return "", nil
		},
		ReadFile: func(name string) ([]byte, error) {
			text, ok := files[name]
			if !ok {
				return nil, fs.ErrNotExist
			}
			if strings.Contains(name, ".sops.") {
				text = "sops:\n  mac: ENC[AES256_GCM,data:]"
			}
			return []byte(text), nil
		},
	}
}

// run imports, and returns everything that is readable without a key and what is encrypted.
func run(t *testing.T, options Options) (plain, encrypted string, err error) {
	source, err := Read(t.Context(), options)
	if err != nil {
		return "", "", err
	}
	fleet, err := importer.Build(t.Context(), source, importer.Options{})
	if err != nil {
		return "", "", err
	}
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identities, err := sealed.ParseIdentities("key", []byte(key.String()))
	require.NoError(t, err)
	files, err := fleet.Files([]sealed.Recipient{{Recipient: key.Recipient()}})
	require.NoError(t, err)
	delete(files, "recipients.txt")
	plain = strings.Join(fleet.Notes, "\n") + "\n"
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text, wasEncrypted, err := identities.Open(name, files[name])
		require.NoError(t, err)
		if wasEncrypted {
			encrypted, text = encrypted+string(text), nil
		}
		plain += fmt.Sprintf("==> %s\n%s", name, text)
	}
	return regexp.MustCompile(`id: "\w{16}"`).ReplaceAllString(plain, "id: ID"), encrypted, nil
}

func TestImport_Fleets(t *testing.T) {
	for _, name := range []string{"testdata/documents.txtar", "testdata/legacy.txtar"} {
		archive, err := txtar.ParseFile(name)
		require.NoError(t, err)
		files := map[string]string{}
		for _, f := range archive.Files {
			files[f.Name] = string(f.Data)
		}
		plain, _, err := run(t, inMemory(t, files))
		require.NoError(t, err, name)
		if *update {
			archive.Files[len(archive.Files)-1].Data = []byte(plain)
			require.NoError(t, os.WriteFile(name, txtar.Format(archive), 0o644))
			continue
		}
		require.Equal(t, files["fleet"], plain, name)
	}
}

func withSecrets(t testing.TB, talconfig string) Options {
	return inMemory(t, map[string]string{
		"talconfig.yaml":   talconfig,
		"talenv.sops.yaml": "S: canary\nLIST: '[canary, other]'\nIP: 10.0.0.77\nSHORT: zq\nLONG: canary-and-a-long-tail",
		"talenv.yaml":      "API_TOKEN: canary",
		"$FROM_ENV":        "canary",
		"patch.sops.yaml":  "machine: {install: {disk: /dev/canary}, nodeLabels: {a: canary}}",
		"bad.sops.yaml":    "machine: {canary: 1}",
		"text.sops.txt":    "canary",
		"uses.yaml":        "machine: {time: {servers: ['${S}']}}",
		"unset.yaml":       "# A comment.\nmachine:\n  type: ${UNSET}",
	})
}

func TestImport_EncryptsSecrets(t *testing.T) {
	for name, c := range map[string]struct{ talconfig, secret string }{
		"cluster name":   {talconfig: strings.Replace(minimal, "lab", "${S}", 1)},
		"endpoint":       {talconfig: strings.Replace(minimal, "10.0.0.10", "api.${S}.org", 1)},
		"hostname":       {talconfig: strings.Replace(minimal, ": cp", ": ${S}", 1)},
		"domain":         {talconfig: minimal + "domain: ${S}.local"},
		"image":          {talconfig: minimal + "    talosImageURL: ${S}.org/installer"},
		"label key":      {talconfig: minimal + "    nodeLabels: {'${S}': a}"},
		"document name":  {talconfig: minimal + "    extensionServices: [{name: '${S}', environment: [A=b]}]"},
		"list":           {talconfig: minimal + "    certSANs: ${LIST}"},
		"environment":    {talconfig: minimal + "    certSANs: [$FROM_ENV]"},
		"variable name":  {talconfig: minimal + "    certSANs: [$API_TOKEN]"},
		"patch file":     {talconfig: minimal + "patches: ['@uses.yaml']"},
		"SOPS patch":     {talconfig: minimal + "patches: ['@patch.sops.yaml']"},
		"SOPS content":   {talconfig: minimal + "    machineFiles: [{path: /var/a, op: create, content: '@text.sops.txt'}]"},
		"plain password": {talconfig: minimal + "patches: ['machine: {registries: {config: {r.org: {auth: {username: u, password: canary}}}}}']"},
		"short value":    {minimal + "patches:\n- |\n  machine: {time: {servers: [ntp.${SHORT}.org]}}", "zq"},
		"template":       {minimal + `    nodeLabels: {a: '{{ env "S" | b64enc }}'}`, "Y2FuYXJ5"},
		"from bundle":    {minimal + `    nodeLabels: {derived: '{{ .MachineConfig.MachineToken | sha1sum }}'}`, "derived"},
	} {
		t.Run(name, func(t *testing.T) {
			plain, encrypted, err := run(t, withSecrets(t, c.talconfig))
			require.NoError(t, err)
			require.NotContains(t, plain, cmp.Or(c.secret, "canary"))
			require.Contains(t, encrypted, cmp.Or(c.secret, "canary"))
		})
	}
}

func TestImport_SecretAddress(t *testing.T) {
	options := withSecrets(t, strings.Replace(minimal, "10.0.0.11", "${IP}", 1)+"  - {hostname: '${S}', installDisk: /dev/sda}")
	_, _, err := run(t, options)
	require.Regexp(t, "^talconfig.yaml:7: ipAddress .* --public IP,S$", err.Error())
	options.Public = []string{"IP", "S"}
	plain, _, err := run(t, options)
	require.NoError(t, err)
	require.Contains(t, plain, "endpoint: 10.0.0.77")
}

func TestImport_ExistingValues(t *testing.T) {
	for talconfig, want := range map[string]string{
		strings.Replace(minimal, ": cp", ": Pear", 1):                                                                                "(?s)machines/pear.yaml.*patches/machines/pear.yaml.*hostname: Pear",
		strings.Replace(minimal, "cp\n    ipAddress: 10.0.0.11", "Pear.Lan", 1):                                                      "(?s)machines/pear.yaml.*hostname: Pear.Lan",
		minimal + "clusterPodNets: [10.244.0.0/16, 'fd00:1:2:3:2000::/64']\nclusterSvcNets: [10.96.0.0/12, 'fd00:1:2:3:1000::/108']": "networks-overlap: imported",
		minimal + "domain: Lab.Local":                                           "(?s)patches/.*dnsDomain: Lab.Local",
		minimal + "patches: ['machine: {install: {image: a.org/b:v1.13.1}}']":   "specify Talos v1.13.6 but the installer is tagged v1.13.1",
		minimal + "patches: ['machine: {kubelet: {image: a.org/b:v1.35.1}}']":   "specify Kubernetes v1.36.2 but a patch sets the kubelet to v1.35.1",
		minimal + "patches: ['machine: {install: {image: {$$patch: delete}}}']": "the config has no installer",
	} {
		plain, _, err := run(t, withSecrets(t, talconfig))
		require.NoError(t, err, talconfig)
		require.Regexp(t, want, plain)
	}
}

var mistakes = map[string]string{
	"domain: a: b":                                 "talconfig.yaml:10: invalid YAML",
	"patches: text":                                "talconfig.yaml:10: patches must be a list",
	"patches: ['@missing.yaml']":                   "talconfig.yaml:10: file does not exist",
	"patches: ['@unset.yaml']":                     "unset.yaml:3: cannot substitute: variable ${UNSET} not set",
	"patches: ['@bad.sops.yaml']":                  "bad.sops.yaml:1: cannot apply the patch to cp: details are hidden",
	"patches:\n- |\n  machine: {tyme: {}}":         "talconfig.yaml:12: cannot apply the patch",
	"patches: ['[{op: remove, path: /none}]']":     "talconfig.yaml:10: cannot apply the patch",
	"patches: ['a: {{ nope }}']":                   "talconfig.yaml:10: invalid template",
	"patches: ['machine: {type: init}']":           "machine.type comes from spec.role",
	"    networkInterfaces: [{mtu: '${LONG}'}]":    "talconfig.yaml:10: invalid networkInterfaces: details are hidden",
	"    networkInterfaces: [null]":                "talconfig.yaml:6: cannot generate",
	"    schematic: {customisation: {}}":           "talconfig.yaml:10: invalid schematic",
	"  - {hostname: nodisk, ipAddress: 10.0.0.12}": "talconfig.yaml:10: the imported fleet would be invalid",
}

func TestImport_Errors(t *testing.T) {
	for text, want := range mistakes {
		t.Run(text, func(t *testing.T) {
			_, _, err := run(t, withSecrets(t, minimal+text))
			require.ErrorContains(t, err, want)
			require.NotContains(t, err.Error(), "canary")
		})
	}
}

func FuzzRead(f *testing.F) {
	f.Add(minimal)
	for text := range mistakes {
		f.Add(minimal + text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		source, err := Read(t.Context(), withSecrets(t, text))
		if err == nil {
			require.NotEmpty(t, source.Nodes)
		} else if !strings.Contains(text, "canary") {
			require.NotContains(t, err.Error(), "canary")
		}
	})
}
