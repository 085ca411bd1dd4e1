package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

func TestRender_RefusesOversizedPatches(t *testing.T) {
	const head = "machine:\n  kubelet:\n    extraConfig:\n"
	aliases := head + "      x0: &a0 [a,a,a,a,a,a,a,a,a]\n"
	for n := range 9 {
		aliases += fmt.Sprintf("      x%d: &a%[1]d [%s]\n", n+1, strings.Repeat(fmt.Sprintf("*a%d,", n), 9))
	}
	_, err := ImportBundle([]byte(aliases))
	require.ErrorContains(t, err, "line 9: aliases expand")
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identities, err := sealed.ParseIdentities("key", []byte(key.String()))
	require.NoError(t, err)
	encrypted, err := sealed.Seal([]sealed.Recipient{{Recipient: key.Recipient()}}, []byte(aliases))
	require.NoError(t, err)
	for name, c := range map[string]struct {
		text, want string
		listed     int
	}{
		"aliases":         {aliases, `^p.yaml:8:\d+: cp-1: the YAML expands to more than`, 1},
		"encrypted":       {string(encrypted), `^p.yaml: cp-1: the YAML expands .*\(line 8 of the decrypted file\)`, 1},
		"depth":           {head + "      a: " + strings.Repeat("{a: ", 9000) + strings.Repeat("}", 9000), `^p.yaml:4:\d+: .*100 levels`, 1},
		"listed often":    {head + "      a: " + strings.Repeat("y", 1<<20), `spec.patches\[7\]: with the machine's earlier patches`, 1000},
		"JSON path":       {"- {op: add, value: 1, path: " + strings.Repeat("/a", 500_000) + "}", `^p.yaml:1:1: .*not supported`, 1},
		"JSON operations": {strings.Repeat("- {op: add, value: 1, path: "+strings.Repeat("/a", 90)+"}\n", 5000), `^p.yaml:1:1: .*not supported`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			machine := testMachine("cp-1")
			machine.Spec.Patches = slices.Repeat([]schema.Patch{{File: "p.yaml"}}, c.listed)
			read := func(string, schema.FileRef) (string, []byte, error) { return "p.yaml", []byte(c.text), nil }
			_, err := Render(testCluster(), machine, testBundle(), Options{Read: read, Identities: identities})
			require.Error(t, err)
			require.Regexp(t, c.want, err.Error())
		})
	}
}
