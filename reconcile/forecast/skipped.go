package forecast

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// SkippedKinds returns the kinds whose invalid documents block only themselves: operations, which
// are validated individually and are not desired state, and backups if the agent takes none (see
// reconcile.Config.Backups).
func SkippedKinds(backups bool) []string {
	if backups {
		return []string{schema.KindOperation}
	}
	return []string{schema.KindBackup, schema.KindOperation}
}

// SkippedDocuments returns a finding for each document that the agent ignores, so that no request
// is dropped silently. Validation before a merge treats these documents like any other.
func SkippedDocuments(fleet *schema.Fleet, backups bool) []validate.Finding {
	var findings []validate.Finding
	add := func(kind, name string, ref schema.ClusterRef, at schema.Position, what string) {
		cluster := cmp.Or(fleet.ClusterFor(at.File, ref.Name), ref.Name)
		findings = append(findings, validate.Finding{Rule: validate.RuleNotYet, Severity: validate.Error, Position: at,
			Kind: kind, Name: name, Cluster: cluster,
			Message: fmt.Sprintf("%s %s is ignored, because this version %s; remove it, or use a version that supports it", kind, name, what)})
	}
	for _, b := range fleet.Backups {
		if !backups && !b.Spec.Suspend {
			add(schema.KindBackup, b.Metadata.Name, b.Spec.ClusterRef, b.Source.Position, "does not take backups")
		}
	}
	for _, o := range fleet.Operations {
		if !ops.Supported(o.Spec) {
			add(schema.KindOperation, o.Metadata.Name, o.Spec.ClusterRef, o.Source.Position, "does not support operations of kind "+ops.KindName(o.Spec))
		}
	}
	return findings
}
