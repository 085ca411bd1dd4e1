package talos

import (
	"errors"
	"io"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
)

// ErrStreamLimit reports that a node sent more than the caller allowed.
var ErrStreamLimit = errors.New("the size limit was reached")

// dataStream is a call that returns bytes in chunks.
type dataStream interface{ Recv() (*common.Data, error) }

// boundedStream reads at most left bytes of a stream, and then fails with ErrStreamLimit.
type boundedStream struct {
	stream dataStream
	left   int64
	chunk  []byte
}

func (b *boundedStream) Read(p []byte) (int, error) {
	for len(b.chunk) == 0 {
		part, err := b.stream.Recv()
		if err == nil {
			err = inMessage(part.GetMetadata())
		}
		if err != nil {
			return 0, err
		}
		b.chunk = part.GetBytes()
	}
	if b.left <= 0 {
		return 0, ErrStreamLimit
	}
	n := copy(p, b.chunk[:min(int64(len(b.chunk)), b.left)])
	b.chunk, b.left = b.chunk[n:], b.left-int64(n)
	return n, nil
}

// streamFailed is failed for the error that ended a stream. It keeps ErrStreamLimit.
func (s *Session) streamFailed(doing string, err error) error {
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case errors.Is(err, ErrStreamLimit):
		return err
	}
	return s.failed(doing, err)
}
