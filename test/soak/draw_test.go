package soak

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

// A different text would give every seed a different history.
func TestDraw_HashesTheTextOfFmt(t *testing.T) {
	t.Parallel()
	for _, parts := range [][]any{nil, {""}, {"a b", "", -1, int64(-2), uint64(1) << 63}, {time.Second, model.ImageMissing, true}} {
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %v", 7, parts))
		require.Equal(t, binary.BigEndian.Uint64(sum[:8]), model.Draw(7, parts...), parts)
	}
}
