package talos

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// EtcdSnapshot streams a snapshot of the local member: the database and its SHA-256 trailer. It
// requires [RoleEtcdBackup].
//
// Callers must verify the trailer, because Talos ends the stream normally even if its own read
// fails. A broken or canceled stream returns that error, never io.EOF. Closing the stream does not
// close the session.
func (s *Session) EtcdSnapshot(ctx context.Context) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := s.machine.EtcdSnapshot(ctx, &machineapi.EtcdSnapshotRequest{})
	if err != nil {
		cancel()
		return nil, s.failed("requesting an etcd snapshot", err)
	}
	return &snapshotStream{session: s, stream: stream, cancel: cancel}, nil
}

type snapshotStream struct {
	session *Session
	stream  grpc.ServerStreamingClient[common.Data]
	cancel  context.CancelFunc
	// message is used for every message of the stream: Talos sends millions, of 1 KiB each.
	message common.Data
	left    []byte
	err     error
}

func (s *snapshotStream) Read(p []byte) (int, error) {
	for len(s.left) == 0 {
		if s.err != nil {
			return 0, s.err
		}
		err := s.stream.RecvMsg(&s.message)
		if err == nil {
			err = inMessage(s.message.GetMetadata())
		}
		switch {
		case errors.Is(err, io.EOF):
			s.err = io.EOF
		case err != nil:
			s.err = s.session.failed("streaming an etcd snapshot", err)
		default:
			s.left = s.message.GetBytes()
		}
	}
	n := copy(p, s.left)
	s.left = s.left[n:]
	return n, nil
}

func (s *snapshotStream) Close() error {
	s.cancel()
	return nil
}
