package yamlnode

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

func TestLookups(t *testing.T) {
	var document yaml.Node
	require.NoError(t, yaml.Unmarshal([]byte("a: &x {b: c}\nalias: *x\nlist:\n- b\n- d\n"), &document))
	root := document.Content[0]

	key, value := Entry(root, "alias")
	require.Equal(t, 2, key.Line)
	require.Same(t, Child(root, "a"), Resolve(value))
	require.Same(t, root, Resolve(root))
	require.Equal(t, "c", Text(root, "a", "b"))
	require.Equal(t, 5, LastLine(root))

	for _, path := range [][]string{{"missing"}, {"missing", "b"}, {"list", "b"}, {"alias", "b"}, {"a", "c"}} {
		require.Nil(t, Resolve(Child(root, path...)), path)
		require.Empty(t, Text(root, path...), path)
	}
}
