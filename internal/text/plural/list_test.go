package plural

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCount(t *testing.T) {
	require.Equal(t, "0 pods", Count(0, "pod"))
	require.Equal(t, "1 pod", Count(1, "pod"))
}

func TestList(t *testing.T) {
	require.Empty(t, List(nil, 2))
	require.Equal(t, "a, b", List([]string{"a", "b"}, 2))
	require.Equal(t, "a, b and 1 more", List([]string{"a", "b", "c"}, 2))
}

func TestJoin(t *testing.T) {
	require.Empty(t, Join(nil, "or"))
	require.Equal(t, "a", Join([]string{"a"}, "or"))
	require.Equal(t, "a, b or c", Join([]string{"a", "b", "c"}, "or"))
}
