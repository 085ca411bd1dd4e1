package revisions

import (
	"path"
	"reflect"
	"slices"

	"ichor.maesh.dev/schema"
)

// Change says which aspects of a cluster a commit has changed.
type Change struct {
	// Machines is what Ichor sends to the machines: their configs, versions, labels and manifests.
	Machines bool
	// Management is everything else, such as backups, pauses, approvals, secrets and the rollout's settings.
	Management bool
}

// ChangeSince compares a cluster with that of an earlier revision.
func (c *Contents) ChangeSince(earlier *Contents, cluster string) Change {
	now, then := c.aspectsOf(cluster), earlier.aspectsOf(cluster)
	return Change{
		Machines:   !reflect.DeepEqual(now.machines, then.machines),
		Management: !reflect.DeepEqual(now.management, then.management),
	}
}

// aspects has the values of a cluster's documents, and the content IDs of the files that they name.
type aspects struct{ machines, management []any }

func (c *Contents) aspectsOf(cluster string) (a aspects) {
	p := c.parts[cluster]
	if p == nil {
		return a
	}
	for _, o := range p.fleet.Clusters {
		folder := path.Dir(o.Source.File)
		bundles := []string{path.Join(folder, o.Spec.Secrets.File), path.Join(folder, o.Spec.NextSecrets().File)}
		spec := o.Spec
		a.management = append(a.management, o.Metadata, spec.Mode, spec.Rollout, spec.Etcd, spec.ControlPlane.Count, c.contentIDs(bundles, nil))
		spec.Mode = ""
		spec.Rollout = schema.RolloutSpec{}
		spec.Etcd = nil
		spec.ControlPlane.Count = 0
		a.machines = append(a.machines, spec, c.contentIDs(c.Fleet.References(o.Source.File), bundles))
	}
	for _, o := range p.fleet.Machines {
		spec := o.Spec
		a.management = append(a.management, o.Metadata, spec.Approved, spec.ApprovalDecision)
		spec.Approved = false
		spec.ApprovalDecision = nil
		a.machines = append(a.machines, spec, c.contentIDs(c.Fleet.References(o.Source.File), nil))
	}
	for _, o := range p.fleet.Backups {
		a.management = append(a.management, o.Metadata, o.Spec, c.contentIDs(c.Fleet.References(o.Source.File), nil))
	}
	return a
}

func (c *Contents) contentIDs(files, except []string) (ids []string) {
	for _, file := range files {
		if !slices.Contains(except, file) {
			ids = append(ids, contentID(c.Fleet.Tree, file))
		}
	}
	return ids
}
