package ops

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
)

// stepRestoredSince records that the operator has been asked whether to restore a second time.
const stepRestoredSince = "checking for a later restore"

// RestoredSince returns a restore that ended after the order was signed, or nil. The signer cannot
// have meant to discard what was written since. The marker knows only of restores from its
// destination, and the record only of those that reached the state. Either may be nil.
func RestoredSince(order core.RestoreOrder, marker *recovery.Marker, record *clusterstate.RestoreRecord) *clusterstate.RestoreRecord {
	if order.RepeatAccepted {
		return nil
	}
	known := []*clusterstate.RestoreRecord{record}
	if marker != nil {
		known = append(known, marker.Restored())
	}
	for _, restore := range known {
		if restore != nil && order.SignedAt.Before(restore.At.Truncate(time.Second)) { // Files have whole seconds.
			return restore
		}
	}
	return nil
}

func pauseForRestoreSince(other *clusterstate.RestoreRecord) move {
	why := diag.Newf("etcd was restored from %s at %s, after this restore was signed, and another restore would discard what was written since",
		other.Snapshot, other.At.UTC().Format(time.RFC3339))
	return move{Step: stepRestoredSince, Pause: unchanged(why.With(
		remedy.Cancel.When("if that restore has repaired the cluster"),
		remedy.Resume.When("if etcd must be restored again"),
	))}
}
