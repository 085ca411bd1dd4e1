package revision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/internal/childprocess"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/kube/storage"
)

// room is what the two files of a rewriting take on disk beside their size, in bytes.
const room = 32 << 20

// Contents is what a snapshot holds.
type Contents struct {
	keyspace.Counts
	// Size is the file size in bytes, including the trailer.
	Size int64 `json:"size"`
	// Compacted is the revision of the last compaction, or zero if there was none.
	Compacted int64 `json:"compacted,omitempty"`
	// StorageVersion is the oldest etcd that can read it, such as 3.6.0. etcd 3.5 records none.
	StorageVersion string `json:"storageVersion,omitempty"`
	// Storage is where the cluster kept data on its Nodes. [LookUpTo] omits it.
	Storage storage.Inventory `json:"storage,omitzero"`
}

// BadError reports an invalid snapshot. Other errors leave its validity unknown.
type BadError struct{ Problem string }

func (e *BadError) Error() string { return "cannot use the snapshot: " + e.Problem }

// Look verifies the trailer and keyspace of a snapshot file and counts its contents. It fails with
// a [*BadError], a local error or a context error.
func Look(ctx context.Context, path string) (Contents, error) {
	return run(ctx, order{From: path})
}

// LookUpTo is like [Look] but ignores writes after revision upTo. If [Contents.Compacted] is above
// upTo, keys that changed later are missing.
func LookUpTo(ctx context.Context, path string, upTo int64) (Contents, error) {
	return run(ctx, order{From: path, UpTo: upTo})
}

// Rewrite verifies the snapshot at from and copies it to the new file to, with its revision raised
// to target and marked compacted, no alarms, and a new trailer. It returns the contents of the copy,
// whose keys are the same, and does not modify the source. It fails with a [*BadError], a local
// error or a context error, and then leaves no new file.
// A target of zero keeps the revision.
func Rewrite(ctx context.Context, from, to string, target int64) (Contents, error) {
	if target < 0 || target > ceiling {
		return Contents{}, fmt.Errorf("cannot raise a snapshot to revision %d: it is out of range", target)
	}
	if _, err := os.Lstat(to); err == nil {
		return Contents{}, fmt.Errorf("cannot write the snapshot to %s: the file already exists", to)
	}
	contents, err := run(ctx, order{From: from, To: to, Target: target})
	if err != nil {
		_ = os.Remove(to)
	}
	return contents, err
}

func run(ctx context.Context, todo order) (Contents, error) {
	var contents Contents
	err := childprocess.Run(ctx, work, todo, &contents)
	if failed, ok := errors.AsType[*childprocess.FailedError](err); ok {
		return Contents{}, &BadError{failed.Problem}
	}
	if err != nil {
		return Contents{}, err
	}
	return contents, nil
}

// Prepared is a snapshot file that is ready for upload. Close deletes it.
type Prepared struct {
	// Path is the path of the file.
	Path string
	// Before describes the original snapshot, and After the one to upload. They are equal if the
	// revision was not raised and there was no alarm.
	Before, After Contents

	folder *backup.SpoolFolder
}

// Close deletes the file.
func (p *Prepared) Close() error { return p.folder.Close() }

// Prepare spools a plaintext snapshot of the given size and prepares it for upload. It calls choose
// with the snapshot's revision to get the new one; zero leaves it unchanged. It always clears
// the alarms. Reading plain must
// fail if the snapshot is incomplete, as with [backup.Destination.Open]. Errors include
// [*BadError], those of choose and plain, local errors and context errors.
func Prepare(ctx context.Context, plain io.Reader, size int64, spool *backup.Spool, choose func(own int64) (int64, error)) (_ *Prepared, err error) {
	if err := spool.Need("preparing the snapshot", 2*size+room); err != nil {
		return nil, err
	}
	folder, err := spool.Folder()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = folder.Close()
		}
	}()
	plainPath, err := folder.Write("snapshot.db", plain)
	if backup.Bad(err) {
		return nil, &BadError{err.Error()}
	}
	if err != nil {
		return nil, err
	}
	before, err := Look(ctx, plainPath)
	if err != nil {
		return nil, err
	}
	target, err := choose(before.Revision)
	if err != nil {
		return nil, err
	}
	if target == 0 && len(before.Alarms) == 0 {
		return &Prepared{Path: plainPath, Before: before, After: before, folder: folder}, nil
	}
	rewritten := filepath.Join(folder.Dir, "rewritten.db")
	after, err := Rewrite(ctx, plainPath, rewritten, target)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(plainPath); err != nil {
		return nil, fmt.Errorf("spool: %w", err)
	}
	return &Prepared{Path: rewritten, Before: before, After: after, folder: folder}, nil
}
