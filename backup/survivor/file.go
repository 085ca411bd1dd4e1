package survivor

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"io"

	"ichor.maesh.dev/backup"
)

// fileSource presents a member's database file to [backup.Take] as the snapshot of a healthy member.
type fileSource struct{ backup.Node }

func (fileSource) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 1, Leader: 1}, nil
}

func (s fileSource) EtcdSnapshot(ctx context.Context) (io.ReadCloser, error) {
	database, can := s.Node.(Database)
	if !can {
		return nil, errors.ErrUnsupported
	}
	file, err := database.EtcdDatabase(ctx)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{WithChecksum(file), file}, nil
}

// WithChecksum returns a database file followed by its SHA-256, which is the format of a snapshot.
func WithChecksum(file io.Reader) io.Reader {
	sum := sha256.New()
	return io.MultiReader(io.TeeReader(file, sum), &digestReader{sum: sum})
}

// digestReader reads the value that a hash has at the first read.
type digestReader struct {
	sum    hash.Hash
	digest io.Reader
}

func (r *digestReader) Read(p []byte) (int, error) {
	if r.digest == nil {
		r.digest = bytes.NewReader(r.sum.Sum(nil))
	}
	return r.digest.Read(p)
}
