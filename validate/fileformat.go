package validate

import (
	"slices"

	"ichor.maesh.dev/schema"
)

const ruleFileFormat = "file-format"

// CheckDocuments returns the mistakes in documents that were decoded all the same.
func CheckDocuments(f *schema.Fleet) (findings []Finding) {
	add := func(source *schema.Source, kind, name, cluster string) {
		for _, mistake := range source.Mistakes {
			findings = append(findings, Finding{Rule: ruleFileFormat, Severity: Error, Position: mistake.Position,
				Kind: kind, Name: name, Cluster: cluster, Message: mistake.Message, tolerated: true})
		}
	}
	for _, o := range f.Clusters {
		add(&o.Source, o.Kind, o.Metadata.Name, o.Metadata.Name)
	}
	for _, o := range f.Machines {
		add(&o.Source, o.Kind, o.Metadata.Name, o.Spec.ClusterRef.Name)
	}
	for _, o := range f.Backups {
		add(&o.Source, o.Kind, o.Metadata.Name, o.Spec.ClusterRef.Name)
	}
	for _, o := range f.Operations {
		add(&o.Source, o.Kind, o.Metadata.Name, o.Spec.ClusterRef.Name)
	}
	for _, o := range f.Policies {
		add(&o.Source, o.Kind, o.Metadata.Name, "")
	}
	for _, o := range f.PolicyTests {
		add(&o.Source, o.Kind, o.Metadata.Name, "")
	}
	return findings
}

// tolerate checks proposed, and makes warnings of the tolerated findings that old has too. Old may be nil.
func tolerate(old, proposed *schema.Fleet, check func(*schema.Fleet) []Finding) []Finding {
	findings := check(proposed)
	if old == nil || !slices.ContainsFunc(findings, Finding.Tolerated) {
		return findings
	}
	cause := func(f Finding) [3]string { return [3]string{f.Cluster, f.Name, f.Message} }
	known := map[[3]string]bool{}
	for _, f := range check(old) {
		known[cause(f)] = true
	}
	for n, f := range findings {
		if f.tolerated && known[cause(f)] {
			findings[n].Severity, findings[n].existing = Warning, true
		}
	}
	return findings
}
