package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// Files opens and authenticates the copy of the applied commit's files.
func (d *Destination) Files(ctx context.Context, identities *sealed.Identities) (*clustercopy.Copy, error) {
	return d.FilesAt(ctx, clustercopy.Key, identities)
}

// HasFiles reports whether the destination has a copy of the cluster's files, or the record of one.
func (d *Destination) HasFiles(ctx context.Context) (bool, error) {
	for _, key := range []string{clustercopy.RecordKey, clustercopy.Key} {
		_, err := d.objects.Get(ctx, key, "")
		if err == nil || errors.Is(err, objectstore.ErrTooLarge) {
			return true, nil
		}
		if !errors.Is(err, objectstore.ErrNotFound) {
			return false, err
		}
	}
	return false, nil
}

// FilesAt is like [Destination.Files] for the copy with the given key.
func (d *Destination) FilesAt(ctx context.Context, key string, identities *sealed.Identities) (*clustercopy.Copy, error) {
	object, err := d.objects.Get(ctx, key, "")
	if err != nil {
		return nil, err
	}
	return d.openFiles(object.Data, identities)
}

// StoreFiles replaces the copy of the applied commit's files, unless identities could not open the new one.
func (d *Destination) StoreFiles(ctx context.Context, files *clustercopy.Copy, identities *sealed.Identities) error {
	return d.StoreFilesAt(ctx, clustercopy.Key, files, identities)
}

// StoreFilesAt is like [Destination.StoreFiles] for the copy with the given key.
func (d *Destination) StoreFilesAt(ctx context.Context, key string, files *clustercopy.Copy, identities *sealed.Identities) error {
	data, err := files.Encrypt(d.sealer)
	if err != nil {
		return err
	}
	if _, err := d.openFiles(data, identities); err != nil {
		return err
	}
	_, err = d.objects.Put(ctx, key, data, objectstore.If{})
	return err
}

func (d *Destination) openFiles(data []byte, identities *sealed.Identities) (*clustercopy.Copy, error) {
	return clustercopy.Open(data, identities, func(*clustercopy.Copy) (*statefile.Sealer, error) { return d.sealer, nil })
}

// SwapFilesRecord replaces the record of the copies by compare-and-swap, unless next returns an equal
// one. The argument of next is nil if the record is missing or not authentic.
func (d *Destination) SwapFilesRecord(ctx context.Context, next func(*clustercopy.Record) (clustercopy.Record, error)) error {
	stored, unchanged, err := readFilesRecord(ctx, d.objects, ".", d.sealer)
	if err != nil {
		return err
	}
	record, err := next(stored)
	if err != nil {
		return err
	}
	if stored != nil && *stored == record {
		return nil
	}
	content, err := json.Marshal(record)
	if err != nil {
		return err
	}
	data, err := statefile.EncodeRecord(d.sealer, clustercopy.RecordKey, 1, objectstore.NewNonce(), content)
	if err != nil {
		return err
	}
	_, err = d.indexStore.Put(ctx, clustercopy.RecordKey, data, unchanged)
	return err
}

// readFilesRecord also returns the condition under which the record may be replaced.
func readFilesRecord(ctx context.Context, store objectstore.Store, dir string, sealer *statefile.Sealer) (*clustercopy.Record, objectstore.If, error) {
	object, err := store.Get(ctx, path.Join(dir, clustercopy.RecordKey), "")
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return nil, objectstore.IfAbsent(), nil
	case errors.Is(err, objectstore.ErrTooLarge):
		return nil, objectstore.If{}, nil
	case err != nil:
		return nil, objectstore.If{}, err
	}
	unchanged := objectstore.IfMatch(object.ETag)
	decoded, err := statefile.DecodeRecord(sealer, clustercopy.RecordKey, object.Data)
	if _, forged := errors.AsType[*statefile.StateForgedError](err); forged {
		return nil, unchanged, nil
	}
	if err != nil {
		return nil, unchanged, err
	}
	record := &clustercopy.Record{}
	if err := json.Unmarshal(decoded.Content, record); err != nil {
		return nil, unchanged, fmt.Errorf("reading %s: %w", clustercopy.RecordKey, err)
	}
	return record, unchanged, nil
}

// FilesEvidence reads what shows whether the copy of the cluster's files is current.
func (d *Destination) FilesEvidence(ctx context.Context) (clustercopy.Evidence, error) {
	return FilesEvidenceIn(ctx, d.objects, ".", d.sealer)
}

// FilesEvidenceIn is like [Destination.FilesEvidence] for a directory of a store. It returns a
// [*statefile.StateForgedError] if the sealer does not authenticate the index there.
func FilesEvidenceIn(ctx context.Context, store objectstore.Store, dir string, sealer *statefile.Sealer) (clustercopy.Evidence, error) {
	newest, err := newestIndexed(ctx, store, dir, sealer)
	if err != nil {
		return clustercopy.Evidence{}, err
	}
	record, _, err := readFilesRecord(ctx, store, dir, sealer)
	return clustercopy.Evidence{Record: record, NewestSnapshot: newest}, err
}

// newestIndexed returns the name of the newest snapshot in the index of a directory, or "".
func newestIndexed(ctx context.Context, store objectstore.Store, dir string, sealer *statefile.Sealer) (string, error) {
	object, err := store.Get(ctx, path.Join(dir, indexKey), "")
	if errors.Is(err, objectstore.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	record, err := decodeMovable(sealer, indexKey, object.Data)
	if err != nil {
		return "", err
	}
	var list index
	if err := decodeIndex(record.Content, &list); err != nil {
		return "", fmt.Errorf("reading %s: %w", indexKey, err)
	}
	return list.newest(), nil
}
