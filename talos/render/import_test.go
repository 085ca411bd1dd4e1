package render

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestABundleIsImportedFromAControlPlanesConfig(t *testing.T) {
	rendered := renderMachine(t, testCluster(), testMachine("cp-1"), Options{})
	imported, err := ImportBundle(rendered.Bytes)
	require.NoError(t, err)
	require.Equal(t, testBundle().Fingerprint(), imported.Fingerprint())
	require.Equal(t, testBundle().CAs(), imported.CAs())
	require.Equal(t, testBundle().Scalars(), imported.Scalars())

	text, err := testBundle().Marshal()
	require.NoError(t, err)
	same, err := ImportBundle(text)
	require.NoError(t, err)
	require.Equal(t, testBundle().Fingerprint(), same.Fingerprint())
}

func TestWhatHoldsNoSecretsIsNotImported(t *testing.T) {
	worker := testMachine("w-1")
	worker.Spec.Role = schema.RoleWorker
	for name, test := range map[string]struct {
		text string
		want string
	}{
		"a worker's config": {string(renderMachine(t, testCluster(), worker, Options{}).Bytes), "worker's config"},
		"a kubeconfig":      {"apiVersion: v1\nkind: Config\n", "neither a Talos secrets bundle nor a machine config"},
		"nothing":           {"", "neither"},
		"a rotation under way": {strings.Replace(string(renderMachine(t, testCluster(), testMachine("cp-1"), Options{}).Bytes), "    certSANs:",
			"    acceptedCAs:\n        - crt: "+base64.StdEncoding.EncodeToString(testBundle().Secrets().Certs.OS.Crt)+"\n    certSANs:", 1), "rotation"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := ImportBundle([]byte(test.text))
			require.ErrorContains(t, err, test.want)
			requireNoSecret(t, err.Error())
		})
	}
}

func TestTheContractOfARunningClusterIsFound(t *testing.T) {
	for _, contract := range []string{"v1.13", "v1.12", "v1.11", "v1.10", "v1.9", "v1.8", "v1.7", "v1.6", "v1.5"} {
		cluster, machine := testCluster(), testMachine("cp-1")
		cluster.Spec.Contract = contract
		cluster.Spec.Patches.All = inline(map[string]any{"machine": map[string]any{"sysctls": map[string]any{"net.core.somaxconn": "1024"}, "kubelet": map[string]any{"extraArgs": map[string]any{"v": "4"}}}})
		found := ContractOf(renderMachine(t, cluster, machine, Options{}).Bytes)
		cluster.Spec.Contract = found
		again := renderMachine(t, cluster, machine, Options{})
		cluster.Spec.Contract = contract
		require.Equal(t, renderMachine(t, cluster, machine, Options{}).Digest, again.Digest, "%s was taken for %s, which generates something else", contract, found)
	}
	text, err := testBundle().Marshal()
	require.NoError(t, err)
	require.Empty(t, ContractOf(text), "a bundle doesn't tell")
	require.Empty(t, ContractOf(nil))
}

func FuzzLoadBundle(f *testing.F) {
	text, err := testBundle().Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add([]byte("cluster:\n  id: x\n"))
	f.Add([]byte("a: &a [*a]\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, load := range []func([]byte) (*secretbundle.Bundle, error){secretbundle.Load, ImportBundle} {
			bundle, err := load(data)
			if err != nil {
				continue
			}
			if bundle.ClusterID() == "" || bundle.Fingerprint() == "" || len(bundle.CAs()) != 4 {
				t.Fatal("a loaded bundle is incomplete")
			}
		}
	})
}

func TestImportBundle_LocatesDamage(t *testing.T) {
	for text, want := range map[string]string{
		"trustdinfo:\n\ttoken: canary\n":                                 "line 2: invalid YAML: found character that cannot start any token",
		"trustdinfo:\n  token: a\n  canary: b\n":                         "line 3 has an unknown field",
		"trustdinfo: {token:canary}\n":                                   "line 1 has an unknown field",
		"trustdinfo:\n  token: a\n  token: canary\n":                     "line 3 has a repeated field",
		"trustdinfo:\n  token: *canary\n":                                "line 2: invalid YAML: unknown anchor",
		"trustdinfo:\n  token: !!int canary\n":                           "a value of the wrong type",
		"cluster:\n  id: a\n  secret canary\ncerts: {}\n":                "line 3: invalid YAML: expected a key, followed by a colon",
		"cluster:\n  id: a\n<<<<<<< HEAD\n  secret: canary\ncerts: {}\n": "line 3: the file contains merge conflict markers",
		"certs:\n  os:\n    crt: canary!\n":                              "line 3 has a value of the wrong type, or invalid base64",
		"trustdinfo:\n  token: canary\ncerts: {}\n":                      "cluster.id and cluster.secret are required",
	} {
		_, err := ImportBundle([]byte(text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "canary")
	}
}
