// Package bundles opens a cluster's secrets bundles and selects the CAs that its machines use.
//
// During a CA rotation Git holds two bundles: the one in spec.secrets and the next one beside it.
package bundles

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// Open decrypts a cluster's current bundle.
func Open(fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*secretbundle.Bundle, error) {
	name, bundle, err := load(fleet, cluster, cluster.Spec.Secrets, identities)
	if err != nil {
		return nil, err
	}
	if id := schema.ClusterID(bundle.ClusterID()); id != cluster.Spec.ID {
		return nil, fmt.Errorf("%s has cluster ID %s, but spec.id is %s; restore the correct bundle from the Git history, "+
			"or correct spec.id if the cluster never ran", name, id, cluster.Spec.ID)
	}
	return bundle, nil
}

// WithNext adds the cluster's next bundle, if it has one, to the current bundle. If the next bundle
// is unusable, it returns current with the error: that must stop a rotation and nothing else.
func WithNext(current *secretbundle.Bundle, fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (*secretbundle.Bundle, error) {
	name, next, err := load(fleet, cluster, cluster.Spec.NextSecrets(), identities)
	if errors.Is(err, fs.ErrNotExist) {
		return current, nil
	}
	if err != nil {
		return current, fmt.Errorf("cannot read the next secrets bundle: %w", err)
	}
	both, err := current.WithNext(next)
	if err != nil {
		return current, diag.Wrap(fmt.Errorf("%s cannot be the next secrets bundle: %w", name, err),
			remedy.Do("delete it, and start the rotation again as in docs/security.md#rotate-a-ca"))
	}
	return both, nil
}

func load(fleet *schema.Fleet, cluster *schema.TalosCluster, ref schema.FileRef, identities *sealed.Identities) (string, *secretbundle.Bundle, error) {
	name, data, err := fleet.ReadRef(cluster.Source.File, ref)
	if err != nil {
		return name, nil, err
	}
	plain, encrypted, err := identities.Open(name, data)
	if err != nil {
		return name, nil, err
	}
	if !encrypted {
		return name, nil, fmt.Errorf("cannot use %s: it is not encrypted; encrypt it with 'ichor secrets seal' and rotate every secret in it", name)
	}
	bundle, err := secretbundle.Load(plain)
	if err != nil {
		return name, nil, fmt.Errorf("%s: %w", name, err)
	}
	return name, bundle, nil
}

// Select returns the form of a declared bundle that reaches and configures the machines in a state.
// It fails if the bundle lacks a CA that they use.
func Select(declared *secretbundle.Bundle, state *clusterstate.State) (*secretbundle.Bundle, error) {
	if r := state.Rotation; r != nil && r.Phase != clusterstate.RotationDone {
		if declared.Rotation() != RotationOf(r) {
			return nil, fmt.Errorf("the %s CA is being rotated from %.12s to %.12s, and Git lacks one of the two secrets bundles; restore both files until the rotation has completed",
				RotationOf(r).Authority.Title(), r.From, r.To)
		}
		return declared.At(StageOf(r.Phase)), nil
	}
	for _, bundle := range []*secretbundle.Bundle{declared, declared.Rotated()} {
		if len(state.Cluster.CAs) == 0 || maps.Equal(state.Cluster.CAs, bundle.CAs()) {
			return bundle, nil
		}
	}
	return nil, diag.Wrap(errors.New("the secrets bundle has different CAs than the machines, which would become unreachable"),
		remedy.Edit("restore the previous bundle"), remedy.Do("follow docs/security.md#rotate-a-ca").When("to change a CA"), remedy.UseNewerState)
}

// RotationOf returns the CAs of a rotation in the state.
func RotationOf(r *clusterstate.CARotation) secretbundle.Rotation {
	return secretbundle.Rotation{Authority: secretbundle.Authority(r.Authority), From: r.From, To: r.To}
}

// StageOf returns the stage that a phase brings machines to.
func StageOf(phase clusterstate.RotationPhase) secretbundle.CAStage {
	switch phase {
	case clusterstate.RotationAccept:
		return secretbundle.CAAccept
	case clusterstate.RotationIssue, clusterstate.RotationRestart:
		return secretbundle.CAIssue
	}
	return secretbundle.CADrop
}

// ShownStage returns the furthest stage of a rotation in the machines' configs, and false if none
// shows a stage. It stands in for Select when the state is not available.
func ShownStage(rotation secretbundle.Rotation, observed map[string]talos.Observation) (furthest secretbundle.CAStage, shown bool) {
	for _, o := range observed {
		if stage, known := rotation.StageOf(o.Active); known {
			furthest, shown = max(furthest, stage), true
		}
	}
	return furthest, shown
}
