package printable

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTruncate(t *testing.T) {
	require.Equal(t, "äö", Truncate("äö", 2))
	require.Equal(t, "äö…", Truncate("äöü", 2))
}

func TestShorten_KeepsBothEnds(t *testing.T) {
	require.Equal(t, "abcdefghijkl", Shorten("abcdefghijkl", 12))
	require.Equal(t, "abc…hijklm", Shorten("abcdefghijklm", 12))
	require.Equal(t, "ä…ööö", Shorten("äääääööööö", 13), "no character is split")
	require.Equal(t, "…", Shorten("abc", 0))
}
