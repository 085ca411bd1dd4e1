package validate

import (
	"slices"

	"ichor.maesh.dev/schema"
)

const ruleFileFormat = "file-format"

// CheckDocuments returns the mistakes in documents that were decoded all the same.
func CheckDocuments(f *schema.Fleet) (findings []Finding) {
	for _, d := range headersOf(f) {
		for _, mistake := range d.source.Mistakes {
			findings = append(findings, Finding{Rule: ruleFileFormat, Severity: Error, Position: mistake.Position,
				Kind: d.kind, Name: d.meta.Name, Cluster: d.cluster, Message: mistake.Message, tolerated: true})
		}
	}
	return findings
}

// header is what the documents of all kinds have in common.
type header struct {
	source        *schema.Source
	kind, cluster string
	meta          *schema.ObjectMeta
	// nodeLabels is spec.labels of a machine.
	nodeLabels map[string]string
}

func headersOf(f *schema.Fleet) (headers []header) {
	for _, o := range f.Clusters {
		headers = append(headers, header{&o.Source, o.Kind, o.Metadata.Name, &o.Metadata, nil})
	}
	for _, o := range f.Machines {
		headers = append(headers, header{&o.Source, o.Kind, o.Spec.ClusterRef.Name, &o.Metadata, o.Spec.Labels})
	}
	for _, o := range f.Backups {
		headers = append(headers, header{&o.Source, o.Kind, o.Spec.ClusterRef.Name, &o.Metadata, nil})
	}
	for _, o := range f.Operations {
		headers = append(headers, header{&o.Source, o.Kind, o.Spec.ClusterRef.Name, &o.Metadata, nil})
	}
	for _, o := range f.Policies {
		headers = append(headers, header{&o.Source, o.Kind, "", &o.Metadata, nil})
	}
	for _, o := range f.PolicyTests {
		headers = append(headers, header{&o.Source, o.Kind, "", &o.Metadata, nil})
	}
	return headers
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
