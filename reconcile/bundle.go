package reconcile

import (
	"errors"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/bundles"
	"ichor.maesh.dev/internal/cainfo"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// OpenBundle reads and decrypts a cluster's secrets bundle from the fleet's revision. If the
// revision has a usable next bundle, the result also reaches machines that use its CA.
func OpenBundle(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*talos.Bundle, error) {
	bundle, err := bundles.Open(fleet, cluster, identities)
	if err != nil {
		return nil, err
	}
	bundle, _ = bundles.WithNext(bundle, fleet, cluster, identities) // Only a rotation needs it.
	return bundle, nil
}

// openBundle sets w.declared to the bundles of a revision, and opens the state with them.
func (w *worker) openBundle(f *revisions.Contents) error {
	if w.declared != nil && w.opened == f {
		return nil
	}
	w.publishFiles(f)
	cluster := f.Cluster(w.name).Object
	switch {
	case cluster == nil && w.declared != nil:
		return nil // The state of a cluster that left Git is still written with its last bundle.
	case cluster == nil:
		return trouble("NoCluster", "commit %.12s has no TalosCluster %s", f.Revision.Commit, w.name)
	}
	identities, err := w.agent.identities()
	if err != nil {
		return trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	// Decrypting and validating a bundle costs more than a pass.
	if w.declared != nil && w.nextErr == nil && w.openedWith == identities && w.opened.Digest(w.name) == f.Digest(w.name) {
		w.opened = f
		return nil
	}
	bundle, err := bundles.Open(f.Fleet, cluster, identities)
	if err != nil {
		reason := "SecretsUnreadable"
		if sealed.LacksIdentity(err) {
			reason = "WrongIdentity"
		}
		return trouble(reason, "cannot manage %s: cannot decrypt its secrets bundle: %w", w.name, err)
	}
	bundle, nextErr := bundles.WithNext(bundle, f.Fleet, cluster, identities)
	w.agent.scrubber.Add(bundle.Scalars()...)
	w.agent.hideOpened(identities)
	if w.declared != nil && w.declared.Fingerprint() != bundle.Fingerprint() {
		return trouble("WrongBundle", "the secrets bundle of %s has a different cluster ID or cluster secret, which would orphan every backup; "+
			"restore the previous bundle", w.name)
	}
	if w.state == nil {
		if w.state, err = w.agent.openState(w.name, bundle); err != nil {
			return trouble("StateUnavailable", "cannot use the state of %s: %w", w.name, err)
		}
	}
	if w.declared == nil || !w.declared.Same(bundle) {
		w.declared = bundle
	}
	w.opened, w.openedWith, w.nextErr = f, identities, nextErr
	return nil
}

// closeBundle drops a bundle that is not the state's, so that a later commit can bring the right one back.
func (w *worker) closeBundle() {
	w.declared = nil
	w.state = nil
	w.good = nil
}

// bundleSearchDepth bounds the search for a readable bundle, which loads a fleet for each commit.
const bundleSearchDepth = 200

// openEarlierBundle opens the state with the bundle of an earlier commit, because that of head cannot
// be decrypted. The state then names the commit to use. Standby and sharded agents, and those with a
// new cache, know no last good revision, so they search the history.
func (w *worker) openEarlierBundle(head *gitsource.Revision) bool {
	history := w.agent.history
	if last, err := w.agent.source.LastGood(); err == nil && w.openBundle(history.Load(last)) == nil {
		return true
	}
	if w.declared != nil || w.searchedFrom == head.Commit {
		return w.declared != nil
	}
	depth, failure := 0, error(nil)
	// An error means that the history ended without a match.
	_, _ = history.Find(head, func(r *gitsource.Revision) bool {
		if depth++; depth > bundleSearchDepth {
			return true
		}
		if history.Unsigned(r, w.agent.clock.Now()) != "" {
			return false
		}
		failure = w.openBundle(history.Load(r))
		return !unreadableBundle(failure)
	})
	if why := new(problem); errors.As(failure, &why) && why.Reason != "StateUnavailable" {
		w.searchedFrom = head.Commit
	}
	return w.declared != nil
}

func unreadableBundle(err error) bool {
	why := new(problem)
	return errors.As(err, &why) && why.Reason == "SecretsUnreadable"
}

// selectBundle sets w.bundle to the CAs that the machines use according to the state.
func (w *worker) selectBundle(state *statefile.State) error {
	bundle, err := bundles.Select(w.declared, state)
	if err != nil && state.Revision.Applied != "" {
		// After a restart the bundles come from the newest commit, which may be refused for them.
		if applied, missing := w.agent.source.At(state.Revision.Applied); missing == nil && w.openBundle(w.agent.history.Load(applied)) == nil {
			bundle, err = bundles.Select(w.declared, state)
		}
	}
	if err != nil {
		w.good = nil // A newer commit may correct it.
		return trouble("WrongBundle", "cannot manage %s: %w", w.name, err)
	}
	if w.bundle == bundle || w.bundle != nil && w.bundle.Same(bundle) {
		return nil
	}
	if w.nodes != nil {
		w.nodes.Close()
	}
	w.bundle, w.nodes, w.compare = bundle, gate.AdaptNodes(w.agent.config.OpenNodes(bundle)), nil
	w.authorities = cainfo.Of(bundle)
	return nil
}

func (w *worker) nextBundle() core.NextBundle {
	next := core.NextBundle{Rotation: w.declared.Rotation(), Stale: w.opened.Digest(w.name) != w.good.Digest(w.name)}
	if w.nextErr != nil {
		next.Problem = w.agent.scrubber.Text(w.nextErr.Error())
	}
	return next
}
