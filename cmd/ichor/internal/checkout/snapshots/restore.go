package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/helper/failure"
)

// Decrypt returns the snapshot's plaintext.
func (r *Reader) Decrypt() (io.Reader, error) {
	return backup.OpenChecked(r.Checked, r.source.Owner.Passphrase)
}

// plainSize is exact for a listed snapshot, and an estimate otherwise.
func (r *Reader) plainSize() int64 {
	if r.Listed != nil {
		return r.Listed.Size
	}
	return r.Size
}

// Drill restores the snapshot into a temporary etcd. A corrupt snapshot is a result, not an error.
func (r *Reader) Drill(ctx context.Context, spool *backup.Spool, now func() time.Time) (backup.DrillResult, error) {
	plain, err := r.Decrypt()
	var counts keyspace.Counts
	if err == nil {
		counts, err = drill.Run(ctx, plain, r.plainSize(), spool)
	}
	result := backup.DrillResult{At: now().UTC(), Passed: err == nil, Revision: counts.Revision, Keys: counts.Keys, Resources: counts.Resources}
	if corrupt(err) {
		result.Problem, err = r.source.Scrubber.Text(err.Error()), nil
	}
	return result, err
}

func corrupt(err error) bool {
	_, failed := errors.AsType[*drill.FailedError](err)
	return failed || backup.Bad(err)
}

// Prepared is a snapshot that is ready to be uploaded.
type Prepared struct {
	*revision.Prepared
	Name, Digest string
	// Listed is its entry in the index, or nil.
	Listed *backup.Snapshot
}

// Prepare fetches, decrypts and verifies a snapshot, and raises its revision to what choose returns.
// The name is ignored if the source is a file.
func (s *Source) Prepare(ctx context.Context, name string, spool *backup.Spool, choose func(own int64) (int64, error)) (*Prepared, error) {
	if name == "latest" || s.File != "" {
		name = ""
	}
	r, err := s.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if err := drillIfBare(ctx, s.File, spool); err != nil {
		return nil, s.Fail(fmt.Errorf("%s: %w", r.Name, err))
	}
	plain := asSnapshot(s.File, r.Checked)
	if s.File == "" || !unencrypted(s.File) {
		if plain, err = r.Decrypt(); err != nil {
			return nil, s.Fail(err)
		}
	}
	ready, err := revision.Prepare(ctx, plain, r.plainSize(), spool, choose)
	if _, bad := errors.AsType[*revision.BadError](err); bad {
		return nil, s.Scrub(failure.Refuse(fmt.Errorf("%s: %w", r.Name, err), "choose another snapshot from 'ichor backup list'"))
	}
	if err != nil {
		return nil, s.Fail(fmt.Errorf("%s: %w", r.Name, err))
	}
	return &Prepared{ready, r.Name, r.SHA256(), r.Listed}, nil
}

// unencrypted reports whether a file lacks the age header, like a snapshot from talosctl or etcdctl.
func unencrypted(name string) bool {
	const header = "age-encryption.org/"
	file, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	start := make([]byte, len(header))
	_, err = io.ReadFull(file, start)
	return err == nil && string(start) != header
}
