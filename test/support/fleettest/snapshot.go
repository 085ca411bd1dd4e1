package fleettest

import (
	"bytes"
	"context"
	"io"
	"time"

	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/clusterstate"
)

// StoreSnapshot stores an etcd snapshot as if an agent had taken it with these CAs, and returns its
// name. It spools in dir.
func StoreSnapshot(ctx context.Context, d *backup.Destination, owner backup.Owner, dir string, data []byte, at time.Time, cas clusterstate.SnapshotCAs) (string, error) {
	spool, err := backup.OpenSpool(dir)
	if err != nil {
		return "", err
	}
	taken, err := backup.Take(ctx, []backup.Node{fixedMember(data)}, spool, owner.Passphrase, testclock.NewFakeClock(at))
	if err != nil {
		return "", err
	}
	defer func() { _ = taken.Close() }()
	entry := d.Describe(taken, "", "")
	entry.CAs = cas
	return entry.Name, d.Store(ctx, entry, taken)
}

// ReadSnapshot reads a whole snapshot, which verifies its digest and trailer, and returns its plaintext size.
func ReadSnapshot(ctx context.Context, d *backup.Destination, name, digest string) (int64, error) {
	plain, err := d.Open(ctx, name, digest)
	if err != nil {
		return 0, err
	}
	defer func() { _ = plain.Close() }()
	return io.Copy(io.Discard, plain)
}

// fixedMember is a healthy etcd member that always gives the same snapshot.
type fixedMember []byte

func (fixedMember) Name() string { return "cp-1" }

func (m fixedMember) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 1, Leader: 1}, nil
}

func (m fixedMember) EtcdSnapshot(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m)), nil
}
