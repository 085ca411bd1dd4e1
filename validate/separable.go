package validate

import (
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
)

// Separable reports whether the clusters of a fleet affect each other's findings only through
// [Engine.Keys]. If both fleets of a change are separable, checking the documents of some clusters
// gives the same findings for them as checking all, provided that no other cluster shares a key.
//
// A fleet is not separable if it has a policy, an invalid document, an unread file, a document of an
// unknown cluster, or a backup that is stored inside a cluster.
func (e *Engine) Separable(f *schema.Fleet) bool {
	if len(f.Policies) > 0 || len(f.Broken) > 0 || len(f.Unread) > 0 {
		return false
	}
	exists := make(map[string]bool, len(f.Clusters))
	for _, c := range f.Clusters {
		exists[c.Metadata.Name] = true
	}
	endpoints := map[string]bool{}
	for _, b := range f.Backups {
		if !exists[b.Spec.ClusterRef.Name] {
			return false
		}
		if s3 := b.Spec.Destination.S3; s3 != nil && s3.Endpoint != "" {
			endpoints[s3.Endpoint] = true
		}
	}
	if len(endpoints) > 0 {
		places := newPlaces(f)
		for endpoint := range endpoints {
			if places.inside(endpoint, "") != "" {
				return false
			}
		}
	}
	return !slices.ContainsFunc(f.Machines, func(m *schema.TalosMachine) bool { return !exists[m.Spec.ClusterRef.Name] }) &&
		!slices.ContainsFunc(f.Operations, func(o *schema.TalosOperation) bool { return !exists[o.Spec.ClusterRef.Name] })
}

// Keys returns the values in a fleet that the built-in rules look up across clusters, such as UUIDs
// and endpoints. Their format is not stable.
func (e *Engine) Keys(f *schema.Fleet) []string {
	var keys []string
	newSide(e.compiler.set, f).each(func(o *object) {
		for _, h := range holdings(o) {
			if h.cluster == "" {
				keys = append(keys, h.kind+" "+h.field+" "+h.value)
			}
		}
		if c, is := o.native().(*schema.TalosCluster); is {
			if keys = append(keys, "after "+o.name); c.Spec.Rollout.After != nil {
				keys = append(keys, "after "+c.Spec.Rollout.After.Cluster)
			}
		}
		if op, is := o.native().(*schema.TalosOperation); is {
			keys = append(keys, "operation file "+o.source.File)
			if machine := op.Spec.Machine(); machine != nil {
				keys = append(keys, schema.KindMachine+" uuid "+strings.ToLower(machine.UUID))
			}
		}
	})
	return keys
}
