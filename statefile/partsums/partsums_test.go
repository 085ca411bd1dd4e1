package partsums

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOfBytes(t *testing.T) {
	require.Equal(t, []string{"kAFQmDzST7DWlj99KOF/cg=="}, OfBytes([]byte("abc")).MD5s)
	require.Equal(t, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad", OfBytes([]byte("abc")).SHA256)
	require.Equal(t, []string{"1B2M2Y8AsgTpgAmY7PhCfg=="}, OfBytes(nil).MD5s)
}

func TestHasher_SplitsPartsWhateverTheWrites(t *testing.T) {
	const partSize = 8
	data := make([]byte, 4*partSize+1)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data)
	for size := range len(data) + 1 {
		want := Sums{Size: int64(size), PartSize: partSize, SHA256: OfBytes(data[:size]).SHA256}
		for part := range slices.Chunk(data[:size], partSize) {
			want.MD5s = append(want.MD5s, OfBytes(part).MD5s...)
		}
		if size == 0 {
			want.MD5s = OfBytes(nil).MD5s
		}
		for step := 1; step <= len(data); step++ {
			h := NewHasher(partSize)
			for piece := range slices.Chunk(data[:size], step) {
				_, _ = h.Write(piece)
			}
			require.Equal(t, want, h.Finish(), "%d bytes in writes of %d", size, step)
		}
	}
}

func TestOf_ReadsUnlessMatchingSumsAreAttached(t *testing.T) {
	data := []byte("0123456789")
	sums, err := Of(io.NewSectionReader(bytes.NewReader(data), 0, 10), 4)
	require.NoError(t, err)
	require.Len(t, sums.MD5s, 3)

	emptied := sums.Attach(bytes.NewReader(nil))
	got, err := Of(emptied, 4)
	require.NoError(t, err)
	require.Equal(t, sums, got)
	_, err = Of(emptied, 5)
	require.ErrorIs(t, err, io.EOF, "other parts need another pass")

	got, err = Of(io.NewSectionReader(sums.Attach(bytes.NewReader(data)), 2, 3), 4)
	require.NoError(t, err)
	require.Equal(t, OfBytes(data[2:5]).MD5s, got.MD5s)
}
