package disaster

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// revisions asks every source in reach how far etcd's revision has come. A source that cannot be
// read causes a warning, since it may have been lost with the cluster.
func (r *Recovery) revisions(ctx context.Context, state *clusterstate.State, before *recovery.Marker) (known recovery.Revisions) {
	warn := func(source string, err error) {
		if err != nil && r.BumpRevision {
			r.source.Noticef("WARNING: cannot check %s for earlier restores (%s); if there was one, pass its revision with --min-revision",
				source, err)
		}
	}
	known.LastRestore = r.MinRevision
	known.AddState(state)
	if state.SchemaVersion == 0 && r.MinRevision == 0 {
		warn("the state", errors.New("not available"))
	}
	for _, m := range []*recovery.Marker{before, r.marker.shared} {
		if m != nil {
			known.LastRestore = max(known.LastRestore, m.Snapshot.Highest())
		}
	}
	for _, s := range r.marker.snapshots {
		known.NewestListed = max(known.NewestListed, s.Revision)
	}
	if r.source.File == "" {
		warn(r.WorkDir, r.addLocalMarker(ctx, &known))
	}
	if r.source.Fleet != nil {
		for _, b := range r.source.Fleet.Backups {
			if b.Spec.ClusterRef.Name == r.Name && b.Metadata.Name != r.source.Backup {
				warn("the backup "+b.Metadata.Name, r.addBackup(ctx, &known, b))
			}
		}
	}
	if api, err := r.kubernetes(ctx, r.machines); err == nil {
		known.APIServer, _ = api.Revision(ctx) // it is normally down
	}
	return known
}

// addLocalMarker adds the marker that a recovery from a file or a read-only bucket left on this machine.
func (r *Recovery) addLocalMarker(ctx context.Context, known *recovery.Revisions) error {
	if _, err := os.Stat(filepath.Join(r.WorkDir, backup.MarkerKey)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	folder, err := objectstore.OpenFolder(r.WorkDir, objectstore.FolderOptions{})
	if err != nil {
		return err
	}
	return errors.Join(known.AddMarker(ctx, backup.NewMarker(folder, r.source.Owner.Sealer)), folder.Close())
}

func (r *Recovery) addBackup(ctx context.Context, known *recovery.Revisions, b *schema.TalosEtcdBackup) error {
	destination, err := r.openBackup(ctx, b)
	if err != nil {
		return err
	}
	return errors.Join(known.AddDestination(ctx, destination.Destination), destination.Close())
}

func (r *Recovery) openBackup(ctx context.Context, b *schema.TalosEtcdBackup) (*backup.Opened, error) {
	if name := b.Spec.Destination.Directory; name != "" {
		return backup.OpenDirectory(r.source.BackupRoot, name, r.source.Owner)
	}
	config, err := backup.BucketOf(r.source.Fleet, b, r.source.Identities)
	r.source.Identities.HideIn(r.source.Scrubber)
	if err != nil {
		return nil, err
	}
	if keys := config.Credentials; keys != nil {
		r.source.Scrubber.Add(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken)
	}
	return backup.OpenDestination(ctx, config, r.source.Owner)
}
