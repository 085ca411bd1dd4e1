package snapshots

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing/fstest"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/internal/bundles"
	"ichor.maesh.dev/internal/clustercopy"
	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Files is an authenticated copy of a cluster's files.
type Files struct {
	*clustercopy.Copy
	ID       string
	Observes bool
	// Directory is the destination.directory of the cluster's backup, if the copy was in a directory.
	// BackupRoot is empty unless the copy's path ends with it.
	Directory, BackupRoot string
}

// FindFiles opens the copy of a cluster's files in or below options.From. It needs no checkout.
func FindFiles(ctx context.Context, options Options) (*Files, error) {
	s := &Source{Options: options, Scrubber: scrub.New(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))}
	found, err := s.findFiles(ctx)
	s.Scrubber.Add(s.Identities.Values()...)
	return found, s.Scrub(err)
}

func (s *Source) findFiles(ctx context.Context) (_ *Files, err error) {
	if s.Identities, err = sealed.LoadIdentities(s.IdentityFiles...); err != nil {
		return nil, fmt.Errorf("--age-identity: %w", err)
	}
	if err := s.loadBucket(); err != nil {
		return nil, err
	}
	var store statefile.Store
	top := filepath.Join(s.root, s.directory)
	if s.directory != "" {
		store, err = statefile.OpenDirectory(top, ".", false)
	} else {
		store, err = statefile.OpenBucket(ctx, s.config)
	}
	if err != nil {
		return nil, err
	}
	defer store.Close()
	keys, err := copiesIn(ctx, store, s.Cluster)
	if err != nil {
		return nil, err
	}
	var found []*Files
	var names []string
	failed := failure.New(fmt.Errorf("%s has no %s", s.From, clustercopy.Key), "check --from; only a backup with 'includeFiles: true' keeps that file")
	for _, key := range keys {
		files, err := s.openFiles(ctx, store, key, top)
		if err != nil {
			failed = failure.New(err, "use the identity of one of the cluster's recipients")
		} else if names = append(names, files.Cluster); s.Cluster == "" || s.Cluster == files.Cluster {
			found = append(found, files)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(names) == 0:
		return nil, failed
	}
	return nil, failure.New(fmt.Errorf("%s has the files of %s", s.From, strings.Join(names, ", ")), "select one with --cluster, or with a longer --from")
}

// copiesIn returns the keys of the copies. It lists the store only if they are not in the usual places.
func copiesIn(ctx context.Context, store statefile.Store, cluster string) (keys []string, err error) {
	for _, key := range []string{path.Join(cluster, clustercopy.Key), clustercopy.Key} {
		if _, err := store.Get(ctx, key, ""); err == nil {
			return []string{key}, nil
		}
	}
	err = store.List(ctx, "", "", func(o statefile.ObjectInfo) error {
		if path.Base(o.Key) == clustercopy.Key {
			keys = append(keys, o.Key)
		}
		return nil
	})
	return keys, err
}

// openFiles authenticates a copy with the secrets bundle that it contains.
func (s *Source) openFiles(ctx context.Context, store statefile.Store, key, top string) (*Files, error) {
	object, err := store.Get(ctx, key, "")
	if err != nil {
		return nil, err
	}
	found := &Files{}
	found.Copy, err = clustercopy.Open(object.Data, s.Identities, func(c *clustercopy.Copy) (*statefile.Sealer, error) {
		tree := fstest.MapFS{}
		for name, data := range c.Files {
			tree[name] = &fstest.MapFile{Data: data, Mode: 0o644}
		}
		fleet, _ := schema.Load(tree, []string{"."})
		cluster := fleet.Cluster(c.Cluster)
		if cluster == nil {
			return nil, fmt.Errorf("%s has no valid TalosCluster %.100q", key, c.Cluster)
		}
		bundle, err := bundles.Open(fleet, cluster, s.Identities)
		if err != nil {
			return nil, err
		}
		found.ID, found.Observes = cluster.Spec.ID, cluster.Spec.Observes()
		if s.directory != "" {
			found.locate(fleet, c.Cluster, filepath.Join(top, filepath.FromSlash(path.Dir(key))))
		}
		return access.Sealer(bundle)
	})
	return found, err
}

// locate derives the backup root from the directory in which the copy was found.
func (f *Files) locate(fleet *schema.Fleet, cluster, dir string) {
	for _, b := range fleet.Backups {
		if name := b.Spec.Destination.Directory; name != "" && b.Spec.ClusterRef.Name == cluster && f.BackupRoot == "" {
			f.Directory = name
			if root, found := strings.CutSuffix(dir, string(filepath.Separator)+filepath.FromSlash(name)); found {
				f.BackupRoot = filepath.Clean(root + string(filepath.Separator))
			}
		}
	}
}

// CheckFiles opens the copy of the cluster's files, if the selected backup keeps one.
func (s *Source) CheckFiles(ctx context.Context, destination *backup.Opened) (checked bool, err error) {
	if s.Fleet == nil || s.From != "" || s.File != "" {
		return false, nil
	}
	cluster, _ := s.FindCluster() // Load has found it.
	for _, b := range s.Fleet.Backups {
		if b.Metadata.Name != s.Backup || b.Spec.ClusterRef.Name != cluster.Metadata.Name || !b.Spec.IncludeFiles {
			continue
		}
		if _, err = destination.Files(ctx, s.Identities); errors.Is(err, statefile.ErrUnavailable) {
			return false, s.Scrub(err)
		} else if err != nil {
			return false, s.Scrub(failure.Refuse(fmt.Errorf("cannot open the copy of the cluster's files: %w", err), "run 'ichor apply' to write it again; an agent does so within an hour"))
		}
		return true, nil
	}
	return false, nil
}
