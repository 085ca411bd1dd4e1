package fleettest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"

	"ichor.maesh.dev/statefile/objectstore"
)

// Bucket implements backup.Objects on top of a store.
type Bucket struct {
	objectstore.Store
	// Metadata maps each uploaded key to its map[string]string. All views of a store share it.
	Metadata *sync.Map
}

func (b Bucket) Download(ctx context.Context, key string) (io.ReadCloser, objectstore.Stat, error) {
	object, err := b.Get(ctx, key, "")
	if err != nil {
		return nil, objectstore.Stat{}, err
	}
	stat := objectstore.Stat{Size: int64(len(object.Data)), ETag: object.ETag, Modified: object.Modified}
	if metadata, found := b.Metadata.Load(key); found {
		stat.Metadata = maps.Clone(metadata.(map[string]string))
	}
	return io.NopCloser(bytes.NewReader(object.Data)), stat, nil
}

func (b Bucket) Stat(ctx context.Context, key string) (objectstore.Stat, error) {
	_, stat, err := b.Download(ctx, key)
	return stat, err
}

// Upload also succeeds if the object already has this content, as objectstore.Bucket's does.
func (b Bucket) Upload(ctx context.Context, key string, content *io.SectionReader, metadata map[string]string) (objectstore.Stat, error) {
	data, err := io.ReadAll(io.NewSectionReader(content, 0, content.Size()))
	if err != nil {
		return objectstore.Stat{}, err
	}
	b.Metadata.LoadOrStore(key, maps.Clone(metadata))
	_, err = b.Put(ctx, key, data, objectstore.IfAbsent())
	if err != nil && !errors.Is(err, objectstore.ErrConflict) && !errors.Is(err, objectstore.ErrUnacknowledged) {
		return objectstore.Stat{}, err
	}
	switch object, readErr := b.Get(ctx, key, ""); {
	case readErr != nil:
		return objectstore.Stat{}, cmp.Or(err, readErr)
	case !bytes.Equal(object.Data, data):
		return objectstore.Stat{}, fmt.Errorf("uploading %s: the object has other content: %w", key, objectstore.ErrConflict)
	}
	return b.Stat(ctx, key)
}

func (b Bucket) Remove(ctx context.Context, key string) error { return b.Delete(ctx, key) }
