package snapshots

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
)

// Files is an authenticated copy of a cluster's files.
type Files struct {
	*clustercopy.Copy
	ID       string
	Observes bool
	// Directory is the destination.directory of the cluster's backup, if the copy was in a directory.
	// BackupRoot is empty unless the copy's path ends with it.
	Directory, BackupRoot string
	Evidence              clustercopy.Evidence

	key    string
	fleet  *schema.Fleet
	bundle *secretbundle.Bundle
	sealer *statefile.Sealer
}

// FindFiles opens the copies with the given file name in or below options.From. It needs no checkout.
func FindFiles(ctx context.Context, options Options, name string) ([]*Files, error) {
	s := &Source{Options: options, Scrubber: scrub.New(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))}
	found, err := s.findFiles(ctx, name)
	s.Identities.HideIn(s.Scrubber)
	return found, s.Scrub(err)
}

func (s *Source) findFiles(ctx context.Context, name string) (_ []*Files, err error) {
	if s.Identities, err = sealed.LoadIdentities(s.IdentityFiles...); err != nil {
		return nil, fmt.Errorf("--age-identity: %w", err)
	}
	if err := s.loadBucket(); err != nil {
		return nil, err
	}
	var store objectstore.Store
	top := filepath.Join(s.root, s.directory)
	if s.directory != "" {
		store, err = objectstore.OpenDirectory(top, ".")
	} else {
		store, err = objectstore.OpenBucket(ctx, s.config)
	}
	if err != nil {
		return nil, err
	}
	defer store.Close()
	keys, err := copiesIn(ctx, store, s.Cluster, name)
	if err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, failure.New(fmt.Errorf("%s has no %s", s.From, name), "check --from; a backup keeps that file only if its cluster has a recipients.txt")
	}
	found, err := s.openAll(ctx, store, keys)
	if err != nil {
		return nil, err
	}
	if s.directory != "" {
		for _, files := range found {
			files.locate(filepath.Join(top, filepath.FromSlash(path.Dir(files.key))))
		}
	}
	return s.selectFiles(found)
}

// openAll skips only the copies that are for other identities. A damaged one is an error, because
// an older copy in another directory would otherwise take its place.
func (s *Source) openAll(ctx context.Context, store objectstore.Store, keys []string) ([]*Files, error) {
	var found []*Files
	var skipped []string
	for _, key := range keys {
		files, err := s.openFiles(ctx, store, key)
		if err == nil {
			found = append(found, files)
			continue
		}
		skipped = append(skipped, key)
		if len(skipped) == len(keys) {
			return nil, err
		}
		if !sealed.LacksIdentity(err) {
			s.Noticef("%s has %d copies; to recover only one, set --from to its directory", s.From, len(keys))
			return nil, err
		}
	}
	for _, key := range skipped {
		s.Noticef("skipping %s, which is encrypted to other identities", key)
	}
	return found, nil
}

// selectFiles returns one copy for each selected cluster.
func (s *Source) selectFiles(found []*Files) ([]*Files, error) {
	var selected []*Files
	byCluster := map[string]*Files{}
	for _, files := range found {
		other := byCluster[files.Cluster]
		byCluster[files.Cluster] = files
		if s.Cluster != "" && s.Cluster != files.Cluster {
			continue
		}
		if other != nil {
			return nil, failure.New(fmt.Errorf("cluster %s has several copies: %s from %s, and %s from %s", files.Cluster, other.key, other.Describe(), files.key, files.Describe()),
				"set --from to the directory of one")
		}
		selected = append(selected, files)
	}
	if len(selected) == 0 {
		return nil, failure.New(fmt.Errorf("%s has the files of %s", s.From, strings.Join(slices.Sorted(maps.Keys(byCluster)), ", ")), "select one with --cluster")
	}
	return selected, nil
}

// copiesIn returns the keys of the copies. It lists the store only if they are not in the usual places.
func copiesIn(ctx context.Context, store objectstore.Store, cluster, name string) (keys []string, err error) {
	for _, key := range []string{path.Join(cluster, name), name} {
		if _, err := store.Get(ctx, key, ""); err == nil {
			return []string{key}, nil
		}
	}
	// A directory that has lost the wanted copy is included, so that its cluster is not left out silently.
	err = store.List(ctx, "", "", func(o objectstore.ObjectInfo) error {
		if base := path.Base(o.Key); base == clustercopy.Key || base == clustercopy.SuccessfulKey {
			keys = append(keys, path.Join(path.Dir(o.Key), name))
		}
		return nil
	})
	slices.Sort(keys)
	return slices.Compact(keys), err
}

// locate derives the backup root from the directory in which the copy was found.
func (f *Files) locate(dir string) {
	for _, b := range f.fleet.Backups {
		if name := b.Spec.Destination.Directory; name != "" && b.Spec.ClusterRef.Name == f.Cluster && f.BackupRoot == "" {
			f.Directory = name
			if root, found := strings.CutSuffix(dir, string(filepath.Separator)+filepath.FromSlash(name)); found {
				f.BackupRoot = filepath.Clean(root + string(filepath.Separator))
			}
		}
	}
}
