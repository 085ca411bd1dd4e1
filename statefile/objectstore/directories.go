package objectstore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/minio/minio-go/v7"
)

// ErrEnough ends a listing early, if its callback returns it.
var ErrEnough = errors.New("enough")

// TopDirectories returns the first segments of the keys that have several.
func TopDirectories(ctx context.Context, store Store) (dirs []string, err error) {
	switch s := store.(type) {
	case *inTurn:
		return TopDirectories(ctx, s.Store)
	case *emulated:
		return TopDirectories(ctx, s.Store)
	case *s3Store:
		return s.topDirectories(ctx)
	}
	for after := ""; ; {
		if after, err = FirstKey(ctx, store, "", after); err != nil || after == "" {
			return dirs, err
		}
		if name, _, found := strings.Cut(after, "/"); found {
			dirs, after = append(dirs, name), name+"0" // "0" follows "/", so this skips the directory.
		}
	}
}

// maxDirectories bounds the memory that a faulty server can fill.
const maxDirectories = 100_000

// topDirectories lists with a delimiter. Skipping ahead by key would miss directories on SeaweedFS,
// which orders "a/" before "a-2/".
func (s *s3Store) topDirectories(ctx context.Context) (dirs []string, err error) {
	err = s.read(ctx, "listing", "", func(ctx context.Context) error {
		dirs = nil
		for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix, MaxKeys: ListPageSize}) {
			if object.Err != nil {
				return object.Err
			}
			if name, _, found := strings.Cut(strings.TrimPrefix(object.Key, s.prefix), "/"); found && CheckKey(name) == nil {
				dirs = append(dirs, name)
			}
			if len(dirs) > maxDirectories {
				return fmt.Errorf("it lists more than %d directories", maxDirectories)
			}
		}
		return ctx.Err()
	})
	return dirs, err
}

// FirstKey is the first key with a prefix after another, or empty.
func FirstKey(ctx context.Context, store Store, prefix, after string) (string, error) {
	first := ""
	err := store.List(ctx, prefix, after, func(info ObjectInfo) error {
		first = info.Key
		return ErrEnough
	})
	if err != nil && !errors.Is(err, ErrEnough) {
		return "", err
	}
	return first, nil
}
