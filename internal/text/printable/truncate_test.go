package printable

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTruncate(t *testing.T) {
	require.Equal(t, "äö", Truncate("äö", 2))
	require.Equal(t, "äö…", Truncate("äöü", 2))
}
