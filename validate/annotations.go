package validate

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

const ruleMisplacedAnnotation = "misplaced-annotation"

// checkAnnotations reports Ichor's annotations where Ichor does not read them.
func checkAnnotations(f *schema.Fleet) (findings []Finding) {
	for _, d := range headersOf(f) {
		report := func(field, key, why string) {
			if why != "" {
				findings = append(findings, Finding{Rule: ruleMisplacedAnnotation, Severity: Error, Position: d.source.At(field + "." + key),
					Kind: d.kind, Name: d.meta.Name, Cluster: d.cluster, tolerated: true,
					Message: fmt.Sprintf("%s has no effect under %s of %s; %s", key, field, d.meta.Name, why)})
			}
		}
		for _, key := range slices.Sorted(maps.Keys(d.meta.Annotations)) {
			report("metadata.annotations", key, annotationRemedy(d.kind, key, true))
		}
		for _, key := range slices.Sorted(maps.Keys(d.meta.Labels)) {
			report("metadata.labels", key, annotationRemedy(d.kind, key, false))
		}
		for _, key := range slices.Sorted(maps.Keys(d.nodeLabels)) {
			report("spec.labels", key, annotationRemedy(d.kind, key, false))
		}
	}
	return findings
}

// annotationRemedy returns the edit that makes Ichor read a key, or "" if it does already or the key is not Ichor's.
func annotationRemedy(kind, key string, isAnnotation bool) string {
	meant := meantAnnotation(key)
	if meant == "" {
		return ""
	}
	kinds := schema.AnnotationKinds[meant]
	switch {
	case !slices.Contains(kinds, kind):
		return fmt.Sprintf("remove it, or write %s under metadata.annotations of a %s", meant, plural.Join(kinds, "or"))
	case key != meant:
		return fmt.Sprintf("write %s under metadata.annotations instead", meant)
	case !isAnnotation:
		return "move it to metadata.annotations"
	}
	return ""
}

// meantAnnotation returns the annotation that a key names, perhaps with a misspelled name or domain, or "".
func meantAnnotation(key string) string {
	domain, name := path.Split(key)
	if domain == schema.AnnotationDomain {
		names := xslices.Map(slices.Collect(maps.Keys(schema.AnnotationKinds)), path.Base)
		name = schema.Nearest(name, names)
	} else if !strings.HasPrefix(domain, "ichor.") && domain != "ichor/" {
		return ""
	}
	if schema.AnnotationKinds[schema.AnnotationDomain+name] == nil {
		return ""
	}
	return schema.AnnotationDomain + name
}
