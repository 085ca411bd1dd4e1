package backup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"ichor.maesh.dev/statefile/objectstore"
)

// PinnedName returns the key of a restore's private copy of a snapshot. The hex digest is that of
// the operation, or of the snapshot for a CLI restore. The copy is never listed or pruned as a
// snapshot.
func PinnedName(digest string) string {
	return fmt.Sprintf("etcd-restore.%.12s.snapshot.age", digest)
}

// Pin copies an encrypted snapshot to the key pinned, so that retention or a delayed delete cannot
// affect a restore. An existing copy is never replaced; readers verify its digest. Errors include
// [ErrReplaced] and store errors.
func (d *Destination) Pin(ctx context.Context, spool *Spool, name, digest, pinned string) error {
	sealed, err := d.Fetch(ctx, name, digest)
	if err != nil {
		return fmt.Errorf("fetching %s: %w", name, err)
	}
	defer func() { _ = sealed.Close() }()
	file, err := spool.File()
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	size, err := io.Copy(file, sealed)
	if err != nil {
		return fmt.Errorf("fetching %s: %w", name, err)
	}
	if _, err := d.objects.Upload(ctx, pinned, io.NewSectionReader(file, 0, size), nil); err != nil {
		return fmt.Errorf("copying %s to %s: %w", name, pinned, err)
	}
	return nil
}

// Unpin deletes a pinned copy if it exists.
func (d *Destination) Unpin(ctx context.Context, pinned string) error {
	if err := d.objects.Remove(ctx, pinned); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
		return fmt.Errorf("deleting %s: %w", pinned, err)
	}
	return nil
}
