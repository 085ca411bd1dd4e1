package talos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
)

const (
	// uploadPiece is how many bytes of a snapshot go into one message.
	uploadPiece = 64 << 10
	// leaveLimit is how long a member may take to leave: Talos looks for its own member for 3 minutes, and asks for its removal for 5.
	leaveLimit = 9 * time.Minute
)

// UploadSnapshot streams a snapshot (the database and its SHA-256 trailer) to a control plane
// without etcd data, for [Session.RecoverEtcd]. Talos accepts any content, even on a machine that
// is about to discard it, so only the result of the recovery shows that the upload was usable. A
// read error aborts the call so that a partial upload is not treated as complete. Memory use is
// constant.
func (s *Session) UploadSnapshot(ctx context.Context, snapshot io.Reader) error {
	const doing = "uploading an etcd snapshot"
	if err := s.configuredOnly(); err != nil {
		return s.failed(doing, err)
	}
	// Whatever goes wrong from here on must end the stream without an end of its own.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.machine.EtcdRecover(ctx)
	if err != nil {
		return s.failed(doing, err)
	}
	var piece bytes.Buffer
	for ended := false; !ended; piece.Reset() {
		// Unlike io.ReadFull, CopyN tells a short last piece from a truncated source.
		n, err := io.CopyN(&piece, snapshot, uploadPiece)
		ended = errors.Is(err, io.EOF)
		if err != nil && !ended {
			return fmt.Errorf("%s: %s: cannot read the local copy: %w", s.target.Name, doing, err)
		}
		if n == 0 {
			break
		}
		if err := stream.Send(&common.Data{Bytes: piece.Bytes()}); err != nil {
			if errors.Is(err, io.EOF) { // why it ended is in the answer
				break
			}
			return s.failed(doing, err)
		}
	}
	reply, err := stream.CloseAndRecv()
	_, err = single(reply.GetMessages(), err)
	return s.failed(doing, err)
}

// RecoverEtcd starts a single-member etcd from the uploaded snapshot, with hash verification. A nil
// error only means that recovery has started; the etcd service's state and message show the result.
// The caller must ensure that only one machine in the cluster recovers.
func (s *Session) RecoverEtcd(ctx context.Context) error {
	return command(ctx, s, "recovering etcd from the uploaded snapshot", s.machine.Bootstrap, &machineapi.BootstrapRequest{RecoverEtcd: true})
}

// LeaveEtcd removes the local member from etcd, stops it and deletes its data, within 9 minutes.
// The member may have left despite an error; check another member's list.
func (s *Session) LeaveEtcd(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveLimit)
	defer cancel()
	return command(ctx, s, "leaving etcd", s.machine.EtcdLeaveCluster, &machineapi.EtcdLeaveClusterRequest{})
}

// RestoredMemberID returns the member ID that a Talos restore assigns for these peer URLs: a hash
// of the URLs and an empty cluster token. Bootstrapped and joined members have different IDs, so it
// identifies a restored etcd. Every restore on the same machine yields the same ID.
func RestoredMemberID(peerURLs []string) (uint64, error) {
	urls, err := types.NewURLs(peerURLs)
	if err != nil {
		return 0, fmt.Errorf("invalid peer URLs %q: %w", peerURLs, err)
	}
	return uint64(membership.NewMember("", urls, "", nil).ID), nil
}

// Restored reports whether a restore created the member.
func (m EtcdMember) Restored() bool {
	id, err := RestoredMemberID(m.PeerURLs)
	return err == nil && id == m.ID && !m.Learner
}
