// Package access derives the keys and settings that commands need to reach a cluster's state and
// backups.
package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/plainvalues"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// FleetSealer decrypts a cluster's secrets bundle and returns its [setup.Sealer].
func FleetSealer(fleet *schema.Fleet, cluster *schema.TalosCluster, identityFiles []string) (*statefile.Sealer, error) {
	if len(identityFiles) == 0 {
		return nil, errors.New("--age-identity is not set")
	}
	identities, err := setup.LoadIdentities(identityFiles)
	if err != nil {
		return nil, err
	}
	bundle, err := reconcile.OpenBundle(fleet, cluster, identities)
	if err != nil {
		return nil, err
	}
	return setup.Sealer(bundle)
}

// RedactPatches adds the values in a cluster's encrypted patches to a scrubber, because machines
// may quote them. Unreadable patches are skipped.
func RedactPatches(scrubber *scrub.Scrubber, fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) {
	_ = RedactAllPatches(scrubber, fleet, cluster, identities)
}

// RedactAllPatches is like [RedactPatches], and reports the first patch that it cannot decrypt.
func RedactAllPatches(scrubber *scrub.Scrubber, fleet *schema.Fleet, cluster *schema.TalosCluster, identities *sealed.Identities) (failed error) {
	learn := func(from string, patches []schema.Patch) {
		for _, patch := range patches {
			if patch.File == "" {
				continue
			}
			if name, data, err := fleet.ReadRef(from, schema.FileRef{File: patch.File}); err == nil {
				_, _, err = identities.Open(name, data)
				failed = cmp.Or(failed, err)
			}
		}
	}
	patches := cluster.Spec.Patches
	learn(cluster.Source.File, slices.Concat(patches.All, patches.ControlPlane, patches.Worker))
	for _, m := range fleet.Machines {
		if m.Spec.ClusterRef.Name == cluster.Metadata.Name {
			learn(m.Source.File, m.Spec.Patches)
		}
	}
	scrubber.SetPublic("files of "+cluster.Metadata.Name, plainvalues.OfCluster(fleet, cluster.Metadata.Name))
	identities.HideIn(scrubber)
	return failed
}

// UseS3Keys sets config's credentials from a file, and its CA unless it has one.
func UseS3Keys(config *objectstore.S3Config, file string, identities *sealed.Identities) (err error) {
	if config.Credentials, err = setup.ReadS3Keys(file, identities); err != nil {
		return err
	}
	if len(config.CA) == 0 {
		config.CA = config.Credentials.CA
	}
	return nil
}

// ReadMarker returns the decoded restore marker, or nil if there is none.
func ReadMarker(ctx context.Context, m *backup.Marker) (*recovery.Marker, error) {
	content, err := m.Read(ctx)
	if err != nil || content == nil {
		return nil, err
	}
	found, err := recovery.DecodeMarker(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", backup.DisplayLocation(m.Location()), err)
	}
	return found, nil
}

// LoadFleet reads the documents under the directories of --path, or in the whole tree without any.
func LoadFleet(tree fs.FS, paths []string, options ...schema.LoadOption) (*schema.Fleet, []schema.Problem) {
	if len(paths) == 0 {
		paths = []string{"."}
	}
	return schema.Load(tree, paths, options...)
}

// LoadEarlier reads the clusters of a fleet from an earlier commit, even if their files have moved since.
func LoadEarlier(revision *gitsource.Revision, fleet *schema.Fleet, paths []string) *schema.Fleet {
	return relocation.Track(fleet, paths).Load(revision).Fleet
}

// LoadState reads a cluster's state once. Without a sealer, its integrity is not checked.
func LoadState(ctx context.Context, store objectstore.Store, cluster string, sealer *statefile.Sealer) (*clusterstate.State, error) {
	handle, err := statefile.OpenCluster(store, statefile.Options{Name: cluster, Sealer: sealer})
	if err != nil {
		return nil, err
	}
	return handle.Peek(ctx)
}
