package statefile

import (
	"errors"
	"fmt"
)

// ErrOtherBundle means that a state failed authentication, and names another cluster ID than the
// secrets bundle has. The usual cause is that the bundle was replaced. The error is also a
// [*StateForgedError], because nothing proves that ID.
var ErrOtherBundle = errors.New("it names the cluster ID of a different secrets bundle")

type otherBundleError struct{ forged *StateForgedError }

func (e otherBundleError) Error() string {
	return fmt.Sprintf("%s: %s, and %s; restore the previous bundle and spec.id from the Git history; "+
		"if neither has changed, check who can write to the state", e.forged.Key, e.forged.Why, ErrOtherBundle)
}

func (e otherBundleError) Unwrap() []error { return []error{ErrOtherBundle, e.forged} }

// blameBundle turns the failed authentication of a state into [ErrOtherBundle], if that applies.
func (c *Cluster) blameBundle(err error, data []byte) error {
	forged, is := errors.AsType[*StateForgedError](err)
	if !is || c.opts.Sealer == nil || c.everKnown {
		return err
	}
	_, claimed, unreadable := decodeState(nil, c.key, data)
	if unreadable != nil || claimed.Cluster.ID == "" || claimed.Cluster.ID == c.opts.Sealer.clusterID {
		return err
	}
	return otherBundleError{forged}
}
