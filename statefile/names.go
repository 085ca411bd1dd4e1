package statefile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/internal/helper/xslices"
)

// errEnough ends a listing early, if its callback returns it.
var errEnough = errors.New("enough")

// Clusters returns the sorted names of the clusters that have a state in store. It does not read
// the states, and skips other objects because audit events can be numerous.
func Clusters(ctx context.Context, store Store) ([]string, error) {
	dirs, err := topDirectories(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("listing the clusters of the state: %w", err)
	}
	slices.Sort(dirs) // "a-2/" comes before "a/"
	names := slices.DeleteFunc(slices.Compact(dirs), func(name string) bool { return !clusterName.MatchString(name) || name == leasesFolder })
	names, err = parallel.Map(ctx, AtOnce, names, func(ctx context.Context, name string) (string, error) {
		if found, err := firstKey(ctx, store, stateKey(name), ""); found != stateKey(name) {
			return "", err
		}
		return name, nil
	})
	if err != nil {
		return nil, fmt.Errorf("listing the clusters of the state: %w", err)
	}
	return xslices.Filter(names, func(name string) bool { return name != "" }), nil
}

// topDirectories returns the first segments of the keys that have several.
func topDirectories(ctx context.Context, store Store) (dirs []string, err error) {
	switch s := store.(type) {
	case *inTurn:
		return topDirectories(ctx, s.Store)
	case *emulated:
		return topDirectories(ctx, s.Store)
	case *s3Store:
		return s.topDirectories(ctx)
	}
	for after := ""; ; {
		if after, err = firstKey(ctx, store, "", after); err != nil || after == "" {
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
		for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix, MaxKeys: listPageSize}) {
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

// firstKey is the first key with a prefix after another, or empty.
func firstKey(ctx context.Context, store Store, prefix, after string) (string, error) {
	first := ""
	err := store.List(ctx, prefix, after, func(info ObjectInfo) error {
		first = info.Key
		return errEnough
	})
	if err != nil && !errors.Is(err, errEnough) {
		return "", err
	}
	return first, nil
}
