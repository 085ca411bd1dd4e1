package reconcile

import (
	"context"
	"fmt"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/revisions"
)

// openSecrets creates the node and state clients once the secrets bundle decrypts, and again when it
// changes. After a failure, the next pass selects a revision again.
func (sr *selectedRevision) openSecrets(ctx context.Context, head *gitsource.Revision) error {
	f, err := sr.bundleRevision(ctx, head)
	if err == nil {
		err = sr.secrets.open(f)
	}
	// A commit with a broken bundle is refused, and a restart or failover must not change that.
	if sr.good == nil && unreadableBundle(err) && sr.secrets.openEarlier(head) {
		sr.earlier, err = err.Error(), nil
	}
	if err != nil {
		sr.good = nil
	}
	return err
}

// bundleRevision selects the revision to read the bundle from: the applied one, a valid head, the
// last good one, or the newest valid ancestor. An ancestor may predate the applied revision, so no
// state is created from it.
func (sr *selectedRevision) bundleRevision(ctx context.Context, head *gitsource.Revision) (*revisions.Contents, error) {
	if sr.good != nil {
		return sr.good, nil
	}
	now := sr.clock.Now()
	sr.earlier = ""
	if sr.pin != nil {
		return sr.commits.Load(sr.pin.applied), nil
	}
	result := sr.commits.Standalone(sr.name, head, now)
	if result.Good != nil && result.Good.Cluster(sr.name).Object != nil {
		return result.Good, nil
	}
	if last, err := sr.source.LastGood(); err == nil {
		if f := sr.commits.Load(last); f.Cluster(sr.name).Object != nil {
			return f, nil
		}
	}
	if len(result.Refused) > 0 {
		// Any bundle of this cluster opens the state, which names the applied revision.
		var found *revisions.Contents
		_, err := sr.commits.Find(head, func(r *gitsource.Revision) bool {
			if sr.commits.Unsigned(r, now) != "" {
				return false // Never parse an unsigned commit.
			}
			f := sr.commits.Standalone(sr.name, r, now).Good
			if f == nil || f.Fleet.Cluster(sr.name) == nil {
				return false
			}
			found = f
			return true
		})
		if err == nil {
			sr.earlier = fmt.Sprintf("commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(result.Refused, "; "))
			return found, nil
		}
		return nil, trouble("RevisionRefused", "commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(result.Refused, "; "))
	}
	return nil, trouble("NoCluster", "commit %.12s has no TalosCluster %s", head.Commit, sr.name)
}
