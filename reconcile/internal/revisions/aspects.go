package revisions

import (
	"maps"
	"path"
	"reflect"
	"slices"

	"ichor.maesh.dev/schema"
)

// Change says which aspects of a cluster a commit has changed.
type Change struct {
	// Machines has the files in which it has changed what Ichor sends to the machines: their configs,
	// versions, labels and manifests.
	Machines []string
	// Management is everything else, such as backups, pauses, approvals, secrets and the rollout's settings.
	Management bool
}

// ChangeSince compares a cluster with that of an earlier revision.
func (c *Contents) ChangeSince(earlier *Contents, cluster string) Change {
	now, then := c.aspectsOf(cluster), earlier.aspectsOf(cluster)
	change := Change{Management: !reflect.DeepEqual(now.management, then.management)}
	files := slices.Concat(slices.Collect(maps.Keys(now.machines)), slices.Collect(maps.Keys(then.machines)))
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		if !reflect.DeepEqual(now.machines[file], then.machines[file]) {
			change.Machines = append(change.Machines, file)
		}
	}
	return change
}

// aspects has the values of a cluster's documents, and the content IDs of the files that they name.
type aspects struct {
	// machines is by file.
	machines   map[string][]any
	management []any
}

// addForMachines adds the spec of a document, and the files that it names but the excepted ones.
func (c *Contents) addForMachines(a aspects, file string, spec any, except []string) {
	a.machines[file] = append(a.machines[file], spec)
	for _, named := range c.Fleet.References(file) {
		if !slices.Contains(except, named) {
			a.machines[named] = []any{contentID(c.Fleet.Tree, named)}
		}
	}
}

func (c *Contents) aspectsOf(cluster string) aspects {
	a := aspects{machines: map[string][]any{}}
	p := c.parts[cluster]
	if p == nil {
		return a
	}
	for _, o := range p.fleet.Clusters {
		folder := path.Dir(o.Source.File)
		bundles := []string{path.Join(folder, o.Spec.Secrets.File), path.Join(folder, o.Spec.NextSecrets().File)}
		spec := o.Spec
		a.management = append(a.management, o.Metadata, spec.Mode, spec.Rollout, spec.Etcd, spec.ControlPlane.Count, c.contentIDs(bundles))
		spec.Mode = ""
		spec.Rollout = schema.RolloutSpec{}
		spec.Etcd = nil
		spec.ControlPlane.Count = 0
		c.addForMachines(a, o.Source.File, spec, bundles)
	}
	for _, o := range p.fleet.Machines {
		spec := o.Spec
		a.management = append(a.management, o.Metadata, spec.Approved, spec.ApprovalDecision)
		spec.Approved = false
		spec.ApprovalDecision = nil
		c.addForMachines(a, o.Source.File, spec, nil)
	}
	for _, o := range p.fleet.Backups {
		a.management = append(a.management, o.Metadata, o.Spec, c.contentIDs(c.Fleet.References(o.Source.File)))
	}
	return a
}

func (c *Contents) contentIDs(files []string) (ids []string) {
	for _, file := range files {
		ids = append(ids, contentID(c.Fleet.Tree, file))
	}
	return ids
}
