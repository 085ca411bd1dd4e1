package drill

import (
	"context"
	"errors"
	"io"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/internal/childprocess"
	"ichor.maesh.dev/backup/keyspace"
)

// needs is how many times the plaintext's size a drill takes on disk: itself, the restored copy, and a little for the rest.
const needs = 2.1

// FailedError reports an invalid snapshot. Other errors from [Run] leave its validity unknown.
type FailedError struct{ Problem string }

func (e *FailedError) Error() string { return e.Problem }

// Run restores a plaintext snapshot of the given size in the spool, counts its contents and cleans
// up. Reading plain must fail if the snapshot is incomplete, as with [backup.Destination.Open]. Run
// fails with a [*FailedError], a local error or a context error.
func Run(ctx context.Context, plain io.Reader, size int64, spool *backup.Spool) (keyspace.Counts, error) {
	if err := spool.Need("the drill", int64(float64(size)*needs)); err != nil {
		return keyspace.Counts{}, err
	}
	folder, err := spool.Folder()
	if err != nil {
		return keyspace.Counts{}, err
	}
	defer func() { _ = folder.Close() }()
	file, err := folder.Write("snapshot.db", plain)
	if backup.Bad(err) {
		return keyspace.Counts{}, &FailedError{err.Error()}
	}
	if err != nil {
		return keyspace.Counts{}, err
	}
	return start(ctx, order{File: file, Dir: filepath.Join(folder.Dir, "data")})
}

// start runs a child.
func start(ctx context.Context, todo order) (keyspace.Counts, error) {
	var counts keyspace.Counts
	err := childprocess.Run(ctx, work, todo, &counts)
	if failed, ok := errors.AsType[*childprocess.FailedError](err); ok {
		return keyspace.Counts{}, &FailedError{failed.Problem}
	}
	return counts, err
}
