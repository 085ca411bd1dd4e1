package bundles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// Files are a cluster's bundles in a checkout.
type Files struct {
	Cluster string
	// Current and Next are paths. Next may not exist.
	Current, Next string
	// Bundle includes the next bundle, unless nextErr says why that is unusable.
	Bundle  *secretbundle.Bundle
	nextErr error
}

// OpenFiles decrypts a cluster's bundles. The name is optional if the fleet has one cluster.
func OpenFiles(checkout string, roots []string, name string, identities *sealed.Identities) (*Files, error) {
	fleet, _ := schema.Load(os.DirFS(checkout), roots)
	cluster := fleet.Cluster(name)
	if name == "" && len(fleet.Clusters) == 1 {
		cluster = fleet.Clusters[0]
	}
	if cluster == nil {
		names := fleet.ClusterNames()
		if len(names) == 0 {
			return nil, failure.New(fmt.Errorf("%s has no readable TalosCluster", checkout), "set --fleet to a checkout; 'ichor validate' reports files that cannot be read")
		}
		return nil, failure.New(errors.New("cannot tell which cluster is meant"), "set --cluster to one of: "+strings.Join(names, ", "))
	}
	current, err := Open(fleet, cluster, identities)
	if err != nil {
		return nil, failure.New(err, "")
	}
	pathOf := func(ref schema.FileRef) string {
		name, _, _ := fleet.ReadRef(cluster.Source.File, ref)
		return filepath.Join(checkout, filepath.FromSlash(name))
	}
	f := &Files{Cluster: cluster.Metadata.Name, Current: pathOf(cluster.Spec.Secrets), Next: pathOf(cluster.Spec.NextSecrets())}
	f.Bundle, f.nextErr = WithNext(current, fleet, cluster, identities)
	return f, nil
}

// GenerateNext returns a next bundle. It refuses if there is one, which machines may already use.
func (f *Files) GenerateNext(authority secretbundle.Authority, now time.Time) (*secretbundle.Bundle, error) {
	if _, err := os.Lstat(f.Next); err == nil {
		return nil, failure.Refuse(fmt.Errorf("%s already exists, and machines may use its CA", f.Next),
			"complete that rotation with 'ichor cluster rotate-ca' and 'ichor secrets rotate --finish'; delete the file only if it never started")
	}
	next, err := f.Bundle.GenerateNext(authority, now)
	if err != nil {
		return nil, failure.New(err, "")
	}
	return next, nil
}

// Finish moves the next bundle over the current one. If state is not nil, it must show that the
// machines use only the new CA.
func (f *Files) Finish(state *clusterstate.State) error {
	rotation := f.Bundle.Rotation()
	switch {
	case f.nextErr != nil:
		return failure.Refuse(f.nextErr, "")
	case rotation == secretbundle.Rotation{}:
		return failure.Refuse(fmt.Errorf("there is no rotation to finish: %s does not exist", f.Next), "")
	case state == nil:
	case state.Rotation != nil && state.Rotation.Phase != clusterstate.RotationDone:
		return failure.Refuse(fmt.Errorf("the rotation of %s is still in phase %s; nothing was changed", f.Cluster, state.Rotation.Phase), "see 'ichor status'")
	case state.Cluster.CAs[rotation.Authority.Key()] != rotation.To:
		return failure.Refuse(fmt.Errorf("the machines of %s do not use the new %s CA yet; nothing was changed", f.Cluster, rotation.Authority.Title()),
			"merge "+f.Next+", then run 'ichor cluster rotate-ca "+f.Cluster+"'")
	}
	if err := os.Rename(f.Next, f.Current); err != nil {
		return failure.New(err, "")
	}
	return nil
}
