package talos

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestImportBundle_LocatesDamage(t *testing.T) {
	for text, want := range map[string]string{
		"trustdinfo:\n\ttoken: canary\n":            "line 2 has invalid YAML",
		"trustdinfo:\n  token: a\n  canary: b\n":    "line 3 has invalid YAML, an unknown key",
		"certs:\n  os:\n    crt: canary!\n":         "line 3 has invalid YAML, an unknown key or invalid base64",
		"trustdinfo:\n  token: canary\ncerts: {}\n": "cluster.id and cluster.secret are required",
	} {
		_, err := ImportBundle([]byte(text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "canary")
	}
}
