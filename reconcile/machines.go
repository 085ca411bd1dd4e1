package reconcile

import (
	"context"
	"maps"
	"time"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// machineObserver observes a cluster's machines, and compares their configs with Git.
type machineObserver struct {
	*scope
	secrets  *secretsBundle
	revision *selectedRevision
	probes   *pathProbes
	failures *failureLogs

	source  Source
	commits *revisions.History
	keys    *keyring
	mark    string

	compare *compare.Comparer
	// files identifies the cluster's files for which it was made.
	files revisions.Digest
	// compared is when each machine was last compared. It is replaced, never changed: reports share it.
	compared map[string]time.Time
	// stored is compared as of the last stored decision.
	stored map[string]time.Time
}

func (mo *machineObserver) comparer() *compare.Comparer      { return mo.compare }
func (mo *machineObserver) comparedAt() map[string]time.Time { return mo.compared }

// forgetComparer drops the configs that were rendered with another bundle.
func (mo *machineObserver) forgetComparer() { mo.compare = nil }

// noteStored records that the state reflects the last comparison.
func (mo *machineObserver) noteStored() { mo.stored = mo.compared }

// look observes the machines, and compares each with what it should run.
func (mo *machineObserver) look(ctx context.Context, desired core.Cluster, targets []talos.Target, in *core.Input) error {
	seen := Observe(ctx, mo.secrets.nodes(), targets, mo.timing)
	successful, err := mo.fleetForLostConfigs(ctx, in.State, seen)
	if err != nil {
		return err
	}
	mo.compare.UseSuccessful(successful)
	in.Seen = mo.compare.Compare(desired, in.State, seen, mo.revision.earlierFleets)
	if again := needLinks(targets, in.Seen); len(again) > 0 {
		maps.Copy(seen, Observe(ctx, mo.secrets.nodes(), again, mo.timing))
		in.Seen = mo.compare.Compare(desired, in.State, seen, mo.revision.earlierFleets)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	in.Now = mo.clock.Now()
	for name, s := range in.Seen {
		if s.Config.Problem != "" {
			s.Config.Problem = mo.scrubber.Text(s.Config.Problem)
			in.Seen[name] = s
		}
	}
	outside := mo.probes.observeOutside(ctx, desired, in)
	mo.probes.observeNeeds(ctx, in, outside)
	in.SetOutside(outside)
	in.Gates.Storage = mo.probes.detectedStorage(outside)
	// What sealed patches held is known now; nothing of it may reach a log or the state.
	mo.keys.hideOpened(mo.compare.Identities())
	mo.failures.explain(ctx, in, mo.compare)
	mo.noteCompared(desired, in)
	return nil
}

// noteCompared keeps when each machine was last compared with what it should run.
func (mo *machineObserver) noteCompared(desired core.Cluster, in *core.Input) {
	compared := make(map[string]time.Time, len(desired.Machines))
	for _, m := range desired.Machines {
		name := m.Metadata.Name
		if in.Seen[name].Config.Wanted != "" {
			compared[name] = in.Now
		} else if before, ok := mo.compared[name]; ok {
			compared[name] = before
		}
	}
	mo.compared = compared
}

// renewComparer replaces the comparer when the cluster's files or the identities have changed.
func (mo *machineObserver) renewComparer(desired core.Cluster, identities *sealed.Identities) {
	files := mo.revision.contents().Digest(mo.name)
	if mo.compare != nil && mo.files == files && mo.compare.Identities() == identities {
		mo.compare.UseFleet(mo.revision.contents().Fleet)
		return
	}
	next := compare.New(mo.revision.contents().Fleet, desired.Object, mo.secrets.bundle(), identities, mo.mark)
	if mo.compare != nil {
		next.Follow(mo.compare)
	}
	mo.compare = next
	mo.files = files
}

// previous returns the cluster at the applied commit if a newer one changes it, or nil. Without
// that commit, as after a force-push, no upgrade starts.
func (mo *machineObserver) previous(state *clusterstate.State) *core.Previous {
	if state.Revision.Applied == "" || mo.revision.filesUnchanged(state) {
		return nil
	}
	revision, err := mo.source.At(state.Revision.Applied)
	if err != nil {
		return nil
	}
	cluster := mo.commits.LoadToCompare(revision).Cluster(mo.name)
	if cluster.Object == nil {
		return nil
	}
	return &core.Previous{Cluster: cluster, Compared: func(name string) bool { return !mo.stored[name].IsZero() }}
}

// configFor renders the config that an action sends.
func (mo *machineObserver) configFor(m *schema.TalosMachine, action core.Action, seen core.Seen) (*render.Rendered, error) {
	return mo.compare.ConfigFor(m, action, seen)
}

// identities returns those of the last comparison, or nil if there was none.
func (mo *machineObserver) identities() *sealed.Identities {
	if mo.compare == nil {
		return nil
	}
	return mo.compare.Identities()
}
