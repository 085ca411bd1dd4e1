package validate

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"ichor.maesh.dev/schema"
)

// OnlyCluster returns a fleet with one cluster and its machines.
func OnlyCluster(fleet *schema.Fleet, name string) *schema.Fleet {
	part := &schema.Fleet{Tree: fleet.Tree}
	if cluster := fleet.Cluster(name); cluster != nil {
		part.Clusters, part.Machines = []*schema.TalosCluster{cluster}, fleet.MachinesOf(name)
	}
	return part
}

// byCluster returns onlyCluster for every cluster of a fleet, which may be nil.
func byCluster(fleet *schema.Fleet) map[string]*schema.Fleet {
	if fleet == nil {
		return nil
	}
	parts := map[string]*schema.Fleet{}
	for _, c := range fleet.Clusters {
		if parts[c.Metadata.Name] == nil {
			parts[c.Metadata.Name] = &schema.Fleet{Tree: fleet.Tree, Clusters: []*schema.TalosCluster{c}}
		}
	}
	for _, m := range fleet.Machines {
		if part := parts[m.Spec.ClusterRef.Name]; part != nil {
			part.Machines = append(part.Machines, m)
		}
	}
	return parts
}

// sameRenderInputs reports whether two fleets have the same renderInputs.
func sameRenderInputs(a, b *schema.Fleet) bool {
	// Fleets that were loaded with one cache share the objects of unchanged files.
	shared := slices.Equal(a.Clusters, b.Clusters) && slices.Equal(a.Machines, b.Machines)
	return (shared || specsDigest(a) == specsDigest(b)) && filesDigest(a) == filesDigest(b)
}

// renderInputs returns a digest of the specs and files that a fleet's configs are rendered from.
func renderInputs(fleet *schema.Fleet) string { return specsDigest(fleet) + filesDigest(fleet) }

func specsDigest(fleet *schema.Fleet) string {
	sum := sha256.New()
	add := func(spec any) {
		if json.NewEncoder(sum).Encode(spec) != nil {
			fmt.Fprintf(sum, "%p", fleet) // equal to no other fleet
		}
	}
	for _, c := range fleet.Clusters {
		add(c.Spec)
		add(c.Metadata.Labels)
	}
	for _, m := range fleet.Machines {
		add(m.Spec)
		add([]any{m.Metadata.Name, m.Metadata.Labels}) // Patches can read them.
		if c := fleet.Cluster(m.Spec.ClusterRef.Name); c != nil {
			fmt.Fprint(sum, c.Spec.Target(m.Spec).Schematic)
		}
	}
	return string(sum.Sum(nil))
}

func filesDigest(fleet *schema.Fleet) string {
	sum := sha256.New()
	for data := range renderedFiles(fleet) {
		fmt.Fprintf(sum, "%d:%s", len(data), data)
	}
	return string(sum.Sum(nil))
}

// renderedFiles yields the content of each patch and secrets bundle that a fleet names.
func renderedFiles(fleet *schema.Fleet) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		more := true
		add := func(from string, files []schema.Patch) {
			for _, file := range files {
				if file.File != "" && more {
					_, data, _ := fleet.ReadRef(from, schema.FileRef{File: file.File}) // file-exists reports errors
					more = yield(data)
				}
			}
		}
		for _, c := range fleet.Clusters {
			p := c.Spec.Patches
			add(c.Source.File, slices.Concat(p.All, p.ControlPlane, p.Worker, []schema.Patch{{File: c.Spec.Secrets.File}, {File: c.Spec.NextSecrets().File}}))
		}
		for _, m := range fleet.Machines {
			add(m.Source.File, m.Spec.Patches)
		}
	}
}
