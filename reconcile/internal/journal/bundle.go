package journal

import (
	"maps"
	"slices"

	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// withBundleChange adds to a change the machines whose config has a secret that differs between the bundles of
// two commits. The files do not show that, because 'ichor secrets rekey' changes them too.
func (t *Tracer) withBundleChange(change revisions.Change, before, after *revisions.Contents) revisions.Change {
	if !slices.Contains(change.Management, revisions.BundleSetting) {
		return change
	}
	was, is := t.bundleAt(before), t.bundleAt(after)
	if was == nil || is == nil || was.Same(is) {
		return change
	}
	// Another cluster's bundle is never applied, and machines get a new CA only from a rotation.
	if was.Fingerprint() != is.Fingerprint() || !maps.Equal(was.CAs(), is.CAs()) {
		return change
	}
	cluster := after.Cluster(t.Cluster)
	digest := func(m *schema.TalosMachine, bundle *secretbundle.Bundle) string {
		rendered, err := compare.New(after.Fleet, cluster.Object, bundle, t.Identities(), "").Render(m, nil, false)
		if err != nil {
			return ""
		}
		return rendered.Digest
	}
	// The role decides which secrets a config has, so one machine stands for it.
	differs := map[schema.Role]bool{}
	var names []string
	for _, m := range cluster.Machines {
		if !m.Spec.Approved {
			continue
		}
		if _, known := differs[m.Spec.Role]; !known {
			differs[m.Spec.Role] = digest(m, was) != digest(m, is)
		}
		if differs[m.Spec.Role] {
			names = append(names, m.Metadata.Name)
		}
	}
	return change.WithSecretsOf(cluster.Object, names)
}

// bundleAt returns nil if the commit has no bundle that can be decrypted.
func (t *Tracer) bundleAt(commit *revisions.Contents) *secretbundle.Bundle {
	cluster := commit.Cluster(t.Cluster).Object
	if cluster == nil || t.Identities() == nil {
		return nil
	}
	bundle, err := bundles.Open(commit.Fleet, cluster, t.Identities())
	if err != nil {
		return nil
	}
	return bundle
}
