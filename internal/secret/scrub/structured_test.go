package scrub

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScrubber_JSON(t *testing.T) {
	s := New("kubernetes", "123456", "network", `a"quote`)
	text, err := json.Marshal(map[string]any{"kubernetesVersion": []any{"kubernetes: down", 1234567, "\network", `a"quote`, `\`}})
	require.NoError(t, err)
	require.Equal(t, `{"kubernetesVersion":["(hidden): down",1234567,"\network","(hidden)","\\"]}`, s.JSON(string(text)))
}

func TestScrubber_YAML(t *testing.T) {
	require.Equal(t, "+  example.com/zone: (hidden)\n-  - (hidden)\n   example.com:\n   - https://(hidden):443\n",
		New("example.com").YAML("+  example.com/zone: example.com\n-  - example.com\n   example.com:\n   - https://example.com:443\n"))
}
