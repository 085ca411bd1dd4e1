package reconcile

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
)

// markerTimeout bounds the attempt to end one marker.
const markerTimeout = 30 * time.Second

// endSuperseded ends the unfinished restores that another state began before a signed
// bootstrap. Their markers would suspend the new cluster's backups, and could be resumed over its data.
func (rd *restoreDriver) endSuperseded(ctx context.Context, desired core.Cluster, state *clusterstate.State) {
	if state.RebuiltAt().IsZero() || core.Restoring(state) != nil {
		return
	}
	for _, b := range desired.Backups {
		name := b.Metadata.Name
		if memory := state.Backups[name]; memory == nil || !memory.SeesRestore {
			continue
		}
		if err := rd.endMarker(ctx, desired, name, state.RebuiltAt()); err != nil {
			problem := rd.scrubber.Text(err.Error())
			rd.logOnce("marker "+name, problem, func() {
				rd.log.Warn("cannot end a restore of the previous cluster", "backup", name, "problem", problem)
			})
		}
	}
}

func (rd *restoreDriver) endMarker(ctx context.Context, desired core.Cluster, backup string, rebuilt time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, markerTimeout)
	defer cancel()
	place, err := rd.openBackup(ctx, desired, backup)
	if err != nil {
		return err
	}
	file := place.Marker()
	marker, err := readMarker(ctx, file)
	if err != nil || marker == nil {
		return err
	}
	if marker.Phase == recovery.PhaseDone || !marker.Began.Before(rebuilt) {
		return nil
	}
	marker.Phase = recovery.PhaseDone
	marker.Cancelled = true
	marker.Ended = core.Stamp(rd.clock.Now())
	marker.Recovered = nil // That etcd is gone.
	marker.Notes = []string{"a signed bootstrap started an empty etcd at " + rebuilt.UTC().Format(time.RFC3339) + ", so this restore was ended"}
	content, err := json.Marshal(marker)
	if err != nil {
		return fmt.Errorf("encoding the restore marker: %w", err)
	}
	return file.Swap(ctx, content)
}
