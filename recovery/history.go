package recovery

import (
	"context"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/statefile/clusterstate"
)

// LastTarget returns the machine that the previous restore recovered on, or "". The marker knows
// only of restores from its destination and the record only of those that reached the state, so the
// newer one counts. Either may be nil.
func LastTarget(marker *Marker, record *clusterstate.RestoreRecord) string {
	switch {
	case record != nil && (marker == nil || record.At.After(marker.Began)):
		return record.Target
	case marker != nil:
		return marker.Target
	}
	return ""
}

// Revisions collects the revisions that a cluster's etcd is known to have reached. A restore starts
// above all of them, whichever destination its snapshot comes from.
type Revisions struct{ revision.Known }

// AddState adds the restores and snapshots recorded in s, which may be nil.
func (r *Revisions) AddState(s *clusterstate.State) {
	if s == nil {
		return
	}
	r.LastRestore = max(r.LastRestore, s.RaisedRevision)
	for _, b := range s.Backups {
		for _, snapshot := range b.Snapshots {
			r.NewestListed = max(r.NewestListed, snapshot.Revision)
		}
	}
}

// AddMarker adds the restore of a marker, finished or not.
func (r *Revisions) AddMarker(ctx context.Context, file MarkerFile) error {
	content, err := file.Read(ctx)
	if err != nil || content == nil {
		return err
	}
	m, err := DecodeMarker(content)
	if err == nil {
		r.LastRestore = max(r.LastRestore, m.Snapshot.Highest())
	}
	return err
}

// destinationTimeout bounds the wait for a destination that may have been lost with the cluster.
const destinationTimeout = 20 * time.Second

// AddDestination adds a destination's snapshots and marker.
func (r *Revisions) AddDestination(ctx context.Context, d *backup.Destination) error {
	ctx, cancel := context.WithTimeout(ctx, destinationTimeout)
	defer cancel()
	if err := r.AddMarker(ctx, d.Marker()); err != nil {
		return err
	}
	contents, err := d.Contents(ctx)
	for _, s := range contents.Snapshots {
		r.NewestListed = max(r.NewestListed, s.Revision)
	}
	return err
}

// RaiseAbove moves a resumed restore above a revision that another restore has used in the
// meantime. Once the target was told to recover, the revision can no longer change.
func (m *Marker) RaiseAbove(used int64) error {
	recovering := slices.ContainsFunc(m.Intents, func(i Intent) bool { return i.Action == ActRecover && i.Outcome != OutcomeRefused })
	if m.Snapshot.Raised == 0 || used <= m.Snapshot.Raised || recovering {
		return nil
	}
	raised, err := revision.Target(revision.Known{Snapshot: m.Snapshot.Revision, LastRestore: used})
	if err == nil {
		m.Snapshot.Raise(raised, used)
	}
	return err
}
