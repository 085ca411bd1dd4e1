package reconcile

import (
	"bytes"
	"errors"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// secretsBundle is a cluster's decrypted secrets, and the clients of the state and the nodes that they open.
type secretsBundle struct {
	*scope
	source    Source
	commits   *revisions.History
	keys      *keyring
	openState stateOpener
	openNodes func(*secretbundle.Bundle) gate.Nodes

	// opened is the revision that the bundle was last opened from, and openedWith decrypted it.
	opened     *revisions.Contents
	openedWith *sealed.Identities
	// published identifies the files whose public values the scrubber has.
	published *revisions.Digest
	// searchedFrom is a commit whose history has no readable bundle.
	searchedFrom string
	// declared has the bundles of opened, and nextErr is why its next bundle is unusable.
	declared *secretbundle.Bundle
	nextErr  error
	// inUse is the form of declared that the machines use, and authorities describes its CAs.
	inUse       *secretbundle.Bundle
	authorities clusterstate.Authorities
	store       gate.StateStore
	client      gate.TalosNodes
}

func (sb *secretsBundle) declaredBundle() *secretbundle.Bundle  { return sb.declared }
func (sb *secretsBundle) bundle() *secretbundle.Bundle          { return sb.inUse }
func (sb *secretsBundle) describeCAs() clusterstate.Authorities { return sb.authorities }

// nodes is nil until a bundle is in use.
func (sb *secretsBundle) nodes() gate.TalosNodes { return sb.client }

// writableState is only for stateWriter. It is nil until a bundle has been opened.
func (sb *secretsBundle) writableState() gate.StateStore { return sb.store }

// knownState returns a copy of the state that was last read or written, or nil.
func (sb *secretsBundle) knownState() *clusterstate.State {
	if sb.store == nil {
		return nil
	}
	state, _ := sb.store.Known()
	return state
}

// OpenBundle reads and decrypts a cluster's secrets bundle from the fleet's revision. If the
// revision has a usable next bundle, the result also reaches machines that use its CA.
func OpenBundle(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*secretbundle.Bundle, error) {
	bundle, err := bundles.Open(fleet, cluster, identities)
	if err != nil {
		return nil, err
	}
	bundle, _ = bundles.WithNext(bundle, fleet, cluster, identities) // Only a rotation needs it.
	return bundle, nil
}

// open decrypts the bundles of a revision, and opens the state with them.
func (sb *secretsBundle) open(f *revisions.Contents) error {
	if sb.declared != nil && sb.opened == f {
		return nil
	}
	sb.publishFiles(f)
	cluster := f.Cluster(sb.name).Object
	switch {
	case cluster == nil && sb.declared != nil:
		return nil // The state of a cluster that left Git is still written with its last bundle.
	case cluster == nil:
		return trouble("NoCluster", "commit %.12s has no TalosCluster %s", f.Revision.Commit, sb.name)
	}
	identities, err := sb.keys.identities()
	if err != nil {
		return trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	// Decrypting and validating a bundle costs more than a pass.
	if sb.declared != nil && sb.nextErr == nil && sb.openedWith == identities && sb.opened.Digest(sb.name) == f.Digest(sb.name) {
		sb.opened = f
		return nil
	}
	bundle, err := bundles.Open(f.Fleet, cluster, identities)
	if err != nil {
		reason := "SecretsUnreadable"
		if sealed.LacksIdentity(err) {
			reason = "WrongIdentity"
		}
		return trouble(reason, "cannot manage %s: cannot decrypt its secrets bundle: %w", sb.name, err)
	}
	bundle, nextErr := bundles.WithNext(bundle, f.Fleet, cluster, identities)
	sb.scrubber.Add(bundle.Scalars()...)
	sb.keys.hideOpened(identities)
	sb.dropUnconfirmed(bundle)
	if err := sb.checkSameCluster(bundle); err != nil {
		return err
	}
	if sb.store == nil {
		if sb.store, err = sb.openState(sb.name, bundle); err != nil {
			return trouble("StateUnavailable", "cannot use the state of %s: %w", sb.name, err)
		}
	}
	if sb.declared == nil || !sb.declared.Same(bundle) {
		sb.declared = bundle
	}
	sb.opened, sb.openedWith, sb.nextErr = f, identities, nextErr
	return nil
}

// dropUnconfirmed lets a bundle replace one that no state has confirmed. An agent that starts on a commit with a
// mistyped bundle would otherwise refuse its revert.
func (sb *secretsBundle) dropUnconfirmed(replacement *secretbundle.Bundle) {
	if sb.inUse != nil || sb.checkSameCluster(replacement) == nil {
		return
	}
	state := sb.knownState()
	if state != nil && sb.checkOwnerOf(state) == nil {
		return
	}
	sb.declared = nil
	// A handle that has authenticated the state has the right key, and may be its writer.
	if state == nil {
		sb.store = nil
	}
}

// checkSameCluster refuses a bundle that cannot replace the opened one.
func (sb *secretsBundle) checkSameCluster(bundle *secretbundle.Bundle) error {
	if sb.declared != nil && sb.declared.Fingerprint() != bundle.Fingerprint() {
		return trouble("WrongBundle", "the secrets bundle of %s has a different cluster ID, cluster secret or encryption secret, "+
			"which would orphan every backup; restore the previous bundle", sb.name)
	}
	return nil
}

// checkSelected refuses a revision whose bundle cannot replace the opened one. A pass opens the bundle before it
// selects a revision, so it would otherwise find that the machines match a revision whose bundle they never had.
func (sb *secretsBundle) checkSelected(selected *revisions.Contents) error {
	cluster := selected.Cluster(sb.name).Object
	if cluster == nil || selected == sb.opened || bytes.Equal(sb.fileIn(selected), sb.fileIn(sb.opened)) {
		return nil
	}
	bundle, err := bundles.Open(selected.Fleet, cluster, sb.openedWith)
	if err != nil {
		return nil //nolint:nilerr // The next pass reports a bundle that it cannot decrypt.
	}
	return sb.checkSameCluster(bundle)
}

// fileIn returns the encrypted bundle of a revision, or nil.
func (sb *secretsBundle) fileIn(contents *revisions.Contents) []byte {
	cluster := contents.Cluster(sb.name).Object
	if cluster == nil {
		return nil
	}
	_, data, _ := contents.Fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	return data
}

// close drops a bundle that is not the state's, so that a later commit can bring the right one back.
func (sb *secretsBundle) close() {
	sb.declared = nil
	sb.store = nil
}

// bundleSearchDepth bounds the search for a readable bundle, which loads a fleet for each commit.
const bundleSearchDepth = 200

// openEarlier opens the state with the bundle of an earlier commit, because that of head cannot
// be decrypted. The state then names the commit to use. Standby and sharded agents, and those with a
// new cache, know no last good revision, so they search the history.
func (sb *secretsBundle) openEarlier(head *gitsource.Revision) bool {
	history := sb.commits
	if last, err := sb.source.LastGood(); err == nil && sb.open(history.Load(last)) == nil {
		return true
	}
	if sb.declared != nil || sb.searchedFrom == head.Commit {
		return sb.declared != nil
	}
	depth, failure := 0, error(nil)
	// An error means that the history ended without a match.
	_, _ = history.Find(head, func(r *gitsource.Revision) bool {
		if depth++; depth > bundleSearchDepth {
			return true
		}
		if history.Unsigned(r, sb.clock.Now()) != "" {
			return false
		}
		failure = sb.open(history.Load(r))
		return !unreadableBundle(failure)
	})
	if why := new(problem); errors.As(failure, &why) && why.Reason != "StateUnavailable" {
		sb.searchedFrom = head.Commit
	}
	return sb.declared != nil
}

func unreadableBundle(err error) bool {
	why := new(problem)
	return errors.As(err, &why) && why.Reason == "SecretsUnreadable"
}

// use selects the CAs that the machines use according to the state, and reports whether they have changed.
func (sb *secretsBundle) use(state *clusterstate.State) (changed bool, err error) {
	bundle, err := bundles.Select(sb.declared, state)
	if err != nil && state.Revision.Applied != "" {
		// After a restart the bundles come from the newest commit, which may be refused for them.
		if applied, missing := sb.source.At(state.Revision.Applied); missing == nil && sb.open(sb.commits.Load(applied)) == nil {
			bundle, err = bundles.Select(sb.declared, state)
		}
	}
	if err != nil {
		return false, trouble("WrongBundle", "cannot manage %s: %w", sb.name, err)
	}
	if sb.inUse == bundle || sb.inUse != nil && sb.inUse.Same(bundle) {
		return false, nil
	}
	sb.closeNodes()
	sb.inUse = bundle
	sb.client = gate.AdaptNodes(sb.openNodes(bundle))
	sb.authorities = bundles.Authorities(bundle)
	return true, nil
}

// next describes the bundle of a CA rotation, for a decision at the selected revision.
func (sb *secretsBundle) next(selected *revisions.Contents) core.NextBundle {
	next := core.NextBundle{Rotation: sb.declared.Rotation(), Stale: sb.opened.Digest(sb.name) != selected.Digest(sb.name)}
	if sb.nextErr != nil {
		next.Problem = sb.scrubber.Text(sb.nextErr.Error())
	}
	return next
}

func (sb *secretsBundle) closeNodes() {
	if sb.client != nil {
		sb.client.Close()
	}
}

// checkOwnerOf refuses a state that was made with another bundle.
func (sb *secretsBundle) checkOwnerOf(state *clusterstate.State) error {
	if state.Cluster.BundleFingerprint != "" && state.Cluster.BundleFingerprint != sb.declared.Fingerprint() {
		return trouble("WrongBundle", "the state of %s belongs to a different secrets bundle, and using this one would orphan every backup; "+
			"restore the previous bundle", sb.name)
	}
	return nil
}

// owner is whose the cluster's snapshots are, as its bundle says.
func (sb *secretsBundle) owner() (backup.Owner, error) {
	material := sb.inUse.SealingMaterial()
	return backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
}
