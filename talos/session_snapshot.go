package talos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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
	return &snapshotStream{session: s, what: "streaming an etcd snapshot", stream: stream, cancel: cancel}, nil
}

// etcdDatabasePath is the file in which a member keeps the data that it has applied.
const etcdDatabasePath = "/var/lib/etcd/member/snap/db"

// EtcdDatabase streams the local member's database file, which needs no quorum. It requires
// [RoleAdmin]. The file has no checksum, and is consistent only while etcd writes nothing. If it
// does not exist, reading fails with [fs.ErrNotExist].
func (s *Session) EtcdDatabase(ctx context.Context) (io.ReadCloser, error) {
	const what = "reading the etcd database"
	ctx, cancel := context.WithCancel(ctx)
	stream, err := s.machine.Read(ctx, &machineapi.ReadRequest{Path: etcdDatabasePath})
	if err != nil {
		cancel()
		return nil, s.failed(what, err)
	}
	return &snapshotStream{session: s, what: what, stream: stream, cancel: cancel}, nil
}

type snapshotStream struct {
	session *Session
	what    string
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
		case status.Code(err) == codes.NotFound:
			s.err = fmt.Errorf("%s: %w", s.what, fs.ErrNotExist)
		case err != nil:
			s.err = s.session.failed(s.what, err)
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
