package plan

import (
	"maps"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// rotationBundles explains a change of CAs in Git, and returns the bundles to render both sides
// with. Such a change never rolls out: a signed operation does that, or the agent refuses it.
func (c *clusterPlan) rotationBundles(old, proposed *secretbundle.Bundle) (before, after *secretbundle.Bundle, refused bool) {
	was, is := old.Rotation(), proposed.Rotation()
	switch {
	case maps.Equal(old.CAs(), proposed.CAs()):
		if was != is && was != (secretbundle.Rotation{}) {
			c.note("this removes the next secrets bundle; Ichor refuses that once a rotation to it has started")
		}
		if was != is && is != (secretbundle.Rotation{}) {
			c.note("this adds a new %s CA, which no machine uses until you run 'ichor cluster rotate-ca'", is.Authority.Title())
		}
		return old, proposed, false
	case maps.Equal(old.Rotated().CAs(), proposed.CAs()):
		c.note("this finishes the rotation of the %s CA; Ichor refuses it until the rotation has completed", was.Authority.Title())
		return proposed, proposed, false
	case maps.Equal(old.CAs(), proposed.Rotated().CAs()):
		c.note("this puts the previous %s CA back into Git; the machines keep the current one", is.Authority.Title())
		return old, old, false
	}
	c.refuse("WrongBundle", "the secrets bundle has different CAs, which would make the machines unreachable; "+
		"restore the previous bundle, and change a CA only with 'ichor secrets rotate'")
	return nil, nil, true
}

// checkRotationBundles returns why the agent would refuse the bundles in Git during a rotation.
func checkRotationBundles(declared *secretbundle.Bundle, state *clusterstate.State) error {
	if state.Rotation == nil || isCancelled(state.Rotation, state) {
		return nil
	}
	_, err := bundles.Select(declared, state)
	return err
}

// noteRotation explains a rotation that the forecast does not complete.
func (c *clusterPlan) noteRotation(in core.Input, f forecast.Forecast) {
	switch end := f.End.Next; {
	case end.Rotation != nil:
		c.note("the CA rotation does not finish (%s): %s", readout.Of(end.Ready).Reason, c.textOf(readout.Of(end.Ready)))
	case isCancelled(in.State.Rotation, end):
		// The steps omit this rollout, because the forecast renders the configs only once.
		c.note("the CA rotation is cancelled, so a config rollout removes the new CA from the machines that accept it")
	}
}

// isCancelled reports whether a state records the cancellation of a rotation, which may be nil.
func isCancelled(rotation *clusterstate.CARotation, state *clusterstate.State) bool {
	if rotation == nil {
		return false
	}
	op := core.OperationOf(state, rotation.Operation)
	return op != nil && op.Phase == clusterstate.OperationCancelled
}
