package stableyaml

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

func FuzzNormalizeQuotes(f *testing.F) {
	for _, seed := range []string{"yes", "0000:04:00.0", "a: 'on'\nb: 'off'\n", "é 'no'", "a\u2028b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		text, err := yaml.Marshal([]any{value, map[string]string{"é": "on"}})
		require.NoError(t, err)
		var before, after any
		if yaml.Unmarshal(text, &before) != nil {
			t.Skip("the library cannot read its own output")
		}
		normalized := NormalizeQuotes(text)
		require.NoError(t, yaml.Unmarshal(normalized, &after))
		require.Equal(t, before, after)
		require.Contains(t, string(normalized), `é: "on"`)
	})
}
