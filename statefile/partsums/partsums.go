// Package partsums computes the checksums that an S3 upload needs, in one pass over the content. A
// producer can compute them while it writes the content, so that the upload reads it only to send it.
package partsums

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
)

// PartSize is the size of one request of an upload. S3 accepts 10,000 parts.
const PartSize = 64 << 20

// Sums describes some content.
type Sums struct {
	Size, PartSize int64
	// SHA256 is the digest of the entire content, in hex.
	SHA256 string
	// MD5s has the Content-MD5 header of each part, and at least one even for empty content. The
	// request's signature covers that header, so a part needs no SHA-256 of its own.
	MD5s []string
}

// Hasher is a writer that computes [Sums].
type Hasher struct {
	sums        Sums
	whole, part hash.Hash
}

// NewHasher returns a Hasher for parts of partSize bytes.
func NewHasher(partSize int64) *Hasher {
	return &Hasher{sums: Sums{PartSize: partSize}, whole: sha256.New(), part: md5.New()}
}

// Write never fails.
func (h *Hasher) Write(p []byte) (int, error) {
	h.whole.Write(p)
	for rest := p; len(rest) > 0; {
		room := h.sums.PartSize - h.sums.Size%h.sums.PartSize
		n := min(room, int64(len(rest)))
		h.part.Write(rest[:n])
		h.sums.Size, rest = h.sums.Size+n, rest[n:]
		if n == room {
			h.endPart()
		}
	}
	return len(p), nil
}

func (h *Hasher) endPart() {
	h.sums.MD5s = append(h.sums.MD5s, base64.StdEncoding.EncodeToString(h.part.Sum(nil)))
	h.part.Reset()
}

// Finish returns the sums of what was written. The Hasher must not be used afterwards.
func (h *Hasher) Finish() Sums {
	if h.sums.Size == 0 || h.sums.Size%h.sums.PartSize != 0 {
		h.endPart()
	}
	h.sums.SHA256 = hex.EncodeToString(h.whole.Sum(nil))
	return h.sums
}

// OfBytes returns the sums of a body that is sent in one request.
func OfBytes(body []byte) Sums {
	h := NewHasher(int64(len(body)) + 1)
	_, _ = h.Write(body)
	return h.Finish()
}

// hashed is content whose sums are known.
type hashed struct {
	io.ReaderAt
	sums Sums
}

// Attach returns a reader of content from which [Of] recovers s without reading.
func (s Sums) Attach(content io.ReaderAt) *io.SectionReader {
	return io.NewSectionReader(hashed{content, s}, 0, s.Size)
}

// Of returns the sums of content. It reads the content unless matching sums are attached.
func Of(content *io.SectionReader, partSize int64) (Sums, error) {
	outer, offset, size := content.Outer()
	if known, ok := outer.(hashed); ok && offset == 0 && size == known.sums.Size && partSize == known.sums.PartSize {
		return known.sums, nil
	}
	h := NewHasher(partSize)
	if _, err := io.CopyN(h, io.NewSectionReader(content, 0, size), size); err != nil {
		return Sums{}, fmt.Errorf("reading the data to upload: %w", err)
	}
	return h.Finish(), nil
}
