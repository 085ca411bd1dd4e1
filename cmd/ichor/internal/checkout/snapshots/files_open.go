package snapshots

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"testing/fstest"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// openFiles opens a copy, and compares it with the index and the record beside it.
func (s *Source) openFiles(ctx context.Context, store objectstore.Store, key string) (*Files, error) {
	found, err := s.decryptFiles(ctx, store, key)
	if err != nil {
		return nil, unopened(key, err)
	}
	dir := path.Dir(key)
	evidence, err := backup.FilesEvidenceIn(ctx, store, dir, found.sealer)
	if _, forged := errors.AsType[*statefile.StateForgedError](err); forged {
		return nil, failure.Refuse(fmt.Errorf("the secrets in %s do not authenticate the snapshot index beside it: the copy is another cluster's, or the index is damaged", key),
			otherCopies(key)+"; if you trust this copy, put it in an empty directory and set --from to that")
	}
	if err != nil {
		return nil, err
	}
	freshness, text := evidence.Compare(found.Version())
	if freshness == clustercopy.Outdated {
		spare, err := s.decryptFiles(ctx, store, path.Join(dir, clustercopy.SuccessfulKey))
		if err == nil && spare.Digest() == evidence.Record.Applied.Digest {
			s.Noticef("%s %s; using %s, which has those files", key, text, spare.key)
			found = spare
		}
	}
	found.Evidence = evidence
	s.warnOfRotation(ctx, store, found)
	return found, nil
}

// warnOfRotation reports a copy that lacks a CA of the applied commit. The commit that adds a CA need
// not succeed before the machines stop trusting the old one.
func (s *Source) warnOfRotation(ctx context.Context, store objectstore.Store, found *Files) {
	record := found.Evidence.Record
	if record == nil || record.Applied.Digest == found.Digest() {
		return
	}
	applied, err := s.decryptFiles(ctx, store, path.Join(path.Dir(found.key), clustercopy.Key))
	if err != nil || applied.Digest() != record.Applied.Digest {
		s.Noticef("cannot compare the CAs in %s with those of %s; if a CA was rotated in between, take the secrets bundles from a clone or another backup",
			found.key, record.Applied.Describe())
		return
	}
	if !hasCAsOf(found.bundle, applied.bundle) {
		s.Noticef("%s lacks a CA of %s, and cannot reach machines that were rotated to it; before you adopt or restore, "+
			"import into another --out without --last-successful and --save-config, and commit its secrets bundles in place of these",
			found.key, applied.Describe())
	}
}

// hasCAsOf reports whether a bundle has the CAs that machines use after any rotation that other declares.
func hasCAsOf(bundle, other *secretbundle.Bundle) bool {
	wanted := other.Rotated().CAs()
	return maps.Equal(bundle.CAs(), wanted) || maps.Equal(bundle.Rotated().CAs(), wanted)
}

// decryptFiles authenticates a copy with the secrets bundle that it contains, which does not show whose it is.
func (s *Source) decryptFiles(ctx context.Context, store objectstore.Store, key string) (*Files, error) {
	object, err := store.Get(ctx, key, "")
	if err != nil {
		return nil, err
	}
	found := &Files{key: key}
	found.Copy, err = clustercopy.Open(object.Data, s.Identities, func(c *clustercopy.Copy) (*statefile.Sealer, error) {
		tree := fstest.MapFS{}
		for name, data := range c.Files {
			tree[name] = &fstest.MapFile{Data: data, Mode: 0o644}
		}
		found.fleet, _ = schema.Load(tree, []string{"."})
		cluster := found.fleet.Cluster(c.Cluster)
		if cluster == nil {
			return nil, fmt.Errorf("it has no valid TalosCluster %.100q", c.Cluster)
		}
		bundle, err := bundles.Open(found.fleet, cluster, s.Identities)
		if err != nil {
			return nil, err
		}
		found.bundle, _ = bundles.WithNext(bundle, found.fleet, cluster, s.Identities) // An unusable next bundle stops only a rotation.
		found.ID, found.Observes = cluster.Spec.ID, cluster.Spec.Observes()
		found.sealer, err = setup.Sealer(bundle)
		return found.sealer, err
	})
	return found, err
}

// unopened adds the remedy to the error of a copy that does not open.
func unopened(key string, err error) error {
	err = fmt.Errorf("cannot open %s: %w", key, err)
	switch {
	case sealed.LacksIdentity(err):
		return failure.New(err, "use the identity of one of the cluster's recipients")
	case errors.Is(err, objectstore.ErrUnavailable), errors.Is(err, objectstore.ErrPermission):
		return failure.New(err, "check your access to --from")
	}
	return failure.New(err, otherCopies(key))
}

func otherCopies(key string) string {
	const elsewhere = "use a clone of the repository, another backup, or an earlier version of the file"
	if path.Base(key) == clustercopy.SuccessfulKey {
		return elsewhere
	}
	return "pass --last-successful, or " + elsewhere
}
