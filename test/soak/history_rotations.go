package soak

import (
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

const kindRotation = string(schema.OperationCARotation)

// nextBundle is one step in the sequence of a cluster's secrets bundles.
type nextBundle struct {
	secretbundle.Rotation
	bundle    *secretbundle.Bundle
	encrypted string
}

// newRotations prepares the rotation of each CA in turn.
func newRotations(key fleettest.Key, bundle *secretbundle.Bundle, order ...secretbundle.Authority) (steps []nextBundle) {
	for _, authority := range order {
		next, err := bundle.GenerateNext(authority, epoch)
		if err != nil {
			panic(err)
		}
		rotation := secretbundle.Rotation{Authority: authority, From: bundle.CAs()[authority.Key()], To: next.CAs()[authority.Key()]}
		steps, bundle = append(steps, nextBundle{rotation, next, key.EncryptBundle(next)}), next
	}
	return steps
}

// rotations is a cluster's place in one of its sequences of bundles.
type rotations struct {
	// steps is nil until the first rotation. finished counts those that are finished in Git.
	steps    []nextBundle
	finished int
	// pending is set while Git has a next bundle.
	pending bool
}

func (r rotations) next() nextBundle { return r.steps[r.finished] }

// write puts the bundles into a cluster's directory.
func (r rotations) write(files map[string]string, dir string) {
	if r.finished > 0 {
		files[dir+"secrets.age"] = r.steps[r.finished-1].encrypted
	}
	if r.pending {
		files[dir+"secrets.next.age"] = r.next().encrypted
	}
}

func rotationBody(cluster string, r secretbundle.Rotation) string {
	return fmt.Sprintf("  kind: ca-rotation\n  caRotation:\n    authority: %s\n    from: %q\n    to: %q\n    confirm: %s\n", r.Authority, r.From, r.To, cluster)
}

// signRotation commits the next bundle together with its operation.
func (r *run) signRotation(c *wantedCluster, first secretbundle.Authority) string {
	if c.rotations.steps == nil {
		c.rotations.steps = c.c.keys.rotations[first]
	}
	c.rotations.pending = true
	next := c.rotations.next()
	name := r.sign(c.c, rotationBody(c.c.Name, next.Rotation), true, 2*time.Hour)
	r.push(fmt.Sprintf("%s: rotate the %s CA of %s", name, next.Authority, c.c.Name))
	return name
}

func (r *run) rotate() bool {
	c := r.aCluster()
	r.finishRotation(c, r.stateOf(c.c))
	if c.rotations.steps != nil && c.rotations.finished == len(c.rotations.steps) {
		return false
	}
	first := secretbundle.Authority(r.oneOf("first", string(secretbundle.AuthorityTalos), string(secretbundle.AuthorityKubernetes)))
	// This has a draw of its own, so that other seeds keep their events.
	if c.hasEtcdDocuments() && r.choose.flag("etcd instead", r.w.draw("etcd CA", r.steps)%2 == 0) {
		first = secretbundle.AuthorityEtcd
	}
	r.signRotation(c, first)
	r.w.befell("rotation signed")
	return true
}

// finishRotation does what 'ichor secrets rotate --finish' does, if the state allows it.
func (r *run) finishRotation(c *wantedCluster, state *clusterstate.State) {
	if !c.rotations.pending || state == nil || state.Rotation != nil {
		return
	}
	if next := c.rotations.next(); state.Cluster.CAs[next.Authority.Key()] == next.To {
		c.rotations.finished, c.rotations.pending = c.rotations.finished+1, false
		r.w.befell("rotation finished")
		r.push("finished the rotation of " + c.c.Name)
	}
}

// seeToRotation does what the status asks for during and after a rotation.
func (r *run) seeToRotation(c *wantedCluster, state *clusterstate.State) {
	r.finishRotation(c, state)
	signed := slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool { return op.Kind == kindRotation && !op.Phase.Over() })
	key := fmt.Sprint("rotation ", c.c.Name, time.Now().Truncate(time.Hour))
	if readout.Of(state.Ready).Reason == "RotationUnfinished" && !signed && !r.resumed[key] {
		r.resumed[key] = true
		r.signRotation(c, "")
	}
}
