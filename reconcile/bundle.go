package reconcile

import (
	"crypto/sha256"
	"errors"
	"io/fs"

	"ichor.maesh.dev/internal/bundles"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/reconcile/internal/core"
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
func (w *worker) openBundle(f *fleetAt) error {
	if w.declared != nil && w.opened == f {
		return nil
	}
	cluster := f.cluster(w.name).Object
	switch {
	case cluster == nil && w.declared != nil:
		return nil // The state of a cluster that left Git is still written with its last bundle.
	case cluster == nil:
		return trouble("NoCluster", "commit %.12s has no TalosCluster %s", f.revision.Commit, w.name)
	}
	identities, err := w.agent.identities()
	if err != nil {
		return trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	inputs, known := bundleInputsOf(f.fleet, cluster, identities)
	if known && w.declared != nil && w.nextErr == nil && inputs == w.openedFrom {
		w.opened = f
		return nil
	}
	bundle, err := bundles.Open(f.fleet, cluster, identities)
	if err != nil {
		reason := "SecretsUnreadable"
		if errors.Is(err, sealed.ErrNoIdentity) || errors.Is(err, sealed.ErrOtherRecipients) {
			reason = "WrongIdentity"
		}
		return trouble(reason, "cannot manage %s: cannot decrypt its secrets bundle: %w", w.name, err)
	}
	bundle, nextErr := bundles.WithNext(bundle, f.fleet, cluster, identities)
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
	w.opened, w.openedFrom, w.nextErr = f, inputs, nextErr
	return nil
}

// bundleInputs is everything that the result of OpenBundle depends on. Most commits change none of
// it, and decrypting and validating a bundle costs more than a pass.
type bundleInputs struct {
	// current and next are digests of the encrypted files. next is zero if there is no such file.
	current, next [sha256.Size]byte
	clusterID     string
	identities    *sealed.Identities
}

// bundleInputsOf returns false if a file cannot be read.
func bundleInputsOf(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (bundleInputs, bool) {
	_, current, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	if err != nil {
		return bundleInputs{}, false
	}
	inputs := bundleInputs{current: sha256.Sum256(current), clusterID: cluster.Spec.ID, identities: identities}
	switch _, next, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.NextSecrets()); {
	case err == nil:
		inputs.next = sha256.Sum256(next)
	case !errors.Is(err, fs.ErrNotExist):
		return bundleInputs{}, false
	}
	return inputs, true
}

// selectBundle sets w.bundle to the CAs that the machines use according to the state.
func (w *worker) selectBundle(state *statefile.State) error {
	bundle, err := bundles.Select(w.declared, state)
	if err != nil && state.Revision.Applied != "" {
		// After a restart the bundles come from the newest commit, which may be refused for them.
		if applied, missing := w.agent.source.At(state.Revision.Applied); missing == nil && w.openBundle(w.agent.history.load(applied)) == nil {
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
	w.bundle, w.nodes, w.compare = bundle, w.agent.openNodes(bundle), nil
	return nil
}

func (w *worker) nextBundle() core.NextBundle {
	next := core.NextBundle{Rotation: w.declared.Rotation(), Stale: w.opened.revision.Commit != w.good.revision.Commit}
	if w.nextErr != nil {
		next.Problem = w.agent.scrubber.Text(w.nextErr.Error())
	}
	return next
}
