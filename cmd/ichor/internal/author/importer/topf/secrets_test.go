package topf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Ichor does not read class/, so it cannot know that the value comes from a reference.
func TestRead_EncryptsValueOfUnknownOrigin(t *testing.T) {
	r := lab114(t)
	r["node/cp/licence.yaml"] = kind + "KubeNodeConfig\nannotations:\n  example.com/licence: ref+echo://planted\n"
	r.edit("topf.yaml", "host: cp,", "host: cp, classes: [edge],")
	options := r.options(t, "")
	dir := filepath.Dir(options.File)
	write(t, filepath.Join(dir, "class", "edge", "licence.yaml"), r["node/cp/licence.yaml"])
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "node")))

	fleet := importWith(t, options)
	require.NotContains(t, fleet.readable(), "planted")
	require.Contains(t, fleet.encrypted, "example.com/licence: planted")
	require.Contains(t, fleet.notes, "encrypt values of unknown origin: KubeNodeConfig.annotations")
}

func TestRead_ListedHostIsOfKnownOrigin(t *testing.T) {
	options := lab(t).options(t, "")
	require.NoError(t, os.Remove(filepath.Join(filepath.Dir(options.File), "all", "01-hostname.yaml.tpl")))
	fleet := importWith(t, options)
	require.Contains(t, fleet.files["machines/w1.yaml"], "hostname: w1")
	require.Empty(t, fleet.encrypted)
}

func TestRead_SplitsTemplateWithSecretData(t *testing.T) {
	r := lab(t)
	r.edit("topf.yaml", "unused: 1", "token: SOPS(planted)")
	r["all/env.yaml.tpl"] = "machine:\n  env:\n    MTU: \"{{ .Node.Data.network.mtu }}\" # Per node.\n    JOIN: {{ .Data.token }}\n"
	fleet := importWith(t, r.options(t, ""))
	require.Equal(t, "machine:\n  env:\n    MTU: \"9000\" # Per node.\n", fleet.files["patches/machines/w1/env.yaml"])
	require.Equal(t, "machine:\n  env:\n    JOIN: planted\n", fleet.encrypted)
	require.Contains(t, fleet.notes, "env.yaml.tpl: the template is replaced by its current result, and an encrypted patch takes its secret settings")
	require.NotContains(t, fleet.readable(), "planted")
}

func TestRead_SharesEqualEncryptedResults(t *testing.T) {
	r := lab(t)
	r.edit("topf.yaml", "unused: 1", "token: SOPS(planted)")
	r["all/join.yaml.tpl"] = "machine:\n  env:\n    JOIN: {{ .Data.token }}-{{ .Node.Data.network.mtu }}\n"
	fleet := importWith(t, r.options(t, ""))
	require.Equal(t, 1, strings.Count(fleet.encrypted, "planted-1500"))
	require.Contains(t, fleet.files["machines/cp.yaml"], "../patches/machines/join.age")
	require.Contains(t, fleet.files["machines/w2.yaml"], "../patches/machines/join.age")
	require.Contains(t, fleet.files["machines/w1.yaml"], "../patches/machines/w1/join.age")
	require.NotContains(t, fleet.readable(), "planted")
}
