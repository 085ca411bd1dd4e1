package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// loadState returns the cluster's state, or an empty one if there is none.
func (r *recoverer) loadState(ctx context.Context) (*statefile.State, error) {
	if r.state == nil {
		return &statefile.State{}, nil
	}
	state, err := r.state.Load(ctx)
	switch {
	case errors.Is(err, statefile.ErrNotFound):
		return &statefile.State{}, nil
	case err != nil:
		return nil, r.stateTrouble(err)
	}
	return state, nil
}

// revisions asks every source in reach how far etcd's revision has come. A source that cannot be
// read causes a warning, since it may have been lost with the cluster.
func (r *recoverer) revisions(ctx context.Context, state *statefile.State, before *recovery.Marker) (known recovery.Revisions) {
	warn := func(source string, err error) {
		if err != nil && r.bump {
			fmt.Fprintf(r.err, "WARNING: cannot check %s for earlier restores (%s); if there was one, pass its revision with --min-revision\n",
				r.clean(source), r.clean(err.Error()))
		}
	}
	known.LastRestore = r.minRevision
	known.AddState(state)
	if state.SchemaVersion == 0 && r.minRevision == 0 {
		warn("the state", errors.New("there is none"))
	}
	if before != nil {
		known.LastRestore = max(known.LastRestore, before.Snapshot.Highest())
	}
	for _, s := range r.marker.snapshots {
		known.NewestListed = max(known.NewestListed, s.Revision)
	}
	if r.file == "" {
		warn(r.work, r.addLocalMarker(ctx, &known))
	}
	if r.tree != nil {
		for _, b := range r.tree.Backups {
			if b.Spec.ClusterRef.Name == r.name && b.Metadata.Name != r.backup {
				warn("the backup "+b.Metadata.Name, r.addBackup(ctx, &known, b))
			}
		}
	}
	if api, err := r.kubernetes(r.machines); err == nil {
		known.APIServer, _ = api.Revision(ctx) // it is normally down
	}
	return known
}

// addLocalMarker adds the marker that a recovery with --file left on this machine.
func (r *recoverer) addLocalMarker(ctx context.Context, known *recovery.Revisions) error {
	if _, err := os.Stat(filepath.Join(r.work, backup.MarkerKey)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	folder, err := statefile.OpenFolder(r.work, statefile.FolderOptions{})
	if err != nil {
		return err
	}
	return errors.Join(known.AddMarker(ctx, backup.NewMarker(folder, r.owner.Sealer)), folder.Close())
}

func (r *recoverer) addBackup(ctx context.Context, known *recovery.Revisions, b *schema.TalosEtcdBackup) error {
	config, err := backup.BucketOf(r.tree, b, r.opened)
	r.scrubber.Add(r.opened.Values()...)
	if err != nil {
		return err
	}
	if keys := config.Credentials; keys != nil {
		r.scrubber.Add(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken)
	}
	destination, err := backup.OpenDestination(ctx, config, r.owner)
	if err != nil {
		return err
	}
	return errors.Join(known.AddDestination(ctx, destination.Destination), destination.Close())
}
