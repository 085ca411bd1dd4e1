package reconcile

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// refusals returns the findings that keep a cluster from moving from base to a revision, and
// whether the answer can change with the evidence.
func (h *history) refusals(cluster string, base, revision *gitsource.Revision, known *evidence) (findings []validate.Finding, provisional bool) {
	findings = h.judge(base, revision).Of(cluster)
	// A document that does not parse is refused whatever the nodes run.
	provisional = known != nil && len(findings) > 0 &&
		!slices.ContainsFunc(findings, func(f validate.Finding) bool { return f.Rule == validate.RuleSchema })
	if provisional && slices.ContainsFunc(findings, known.couldClear) {
		findings = h.judged(base, revision, validate.WithRunning(cluster, known.running), validate.WithRemovalOutcomes(known.removals)).Of(cluster)
	}
	if len(findings) == 0 {
		findings = h.contentFindings(cluster, base, revision)
	}
	return findings, provisional
}

// contentFindings runs the checks of `ichor validate` that are not CEL rules: rendered configs and
// plaintext secrets. Base may be nil. What base already has is not reported, so that a cluster that
// runs with a finding still gets other commits, such as new backup credentials.
func (h *history) contentFindings(cluster string, base, revision *gitsource.Revision) []validate.Finding {
	if h.identities == nil {
		return nil
	}
	var old *schema.Fleet
	if base != nil {
		old = h.load(base).fleet
	}
	identities, _ := h.identities() // selectRevision has checked them
	findings, err := validate.NewConfigFindings(old, h.load(revision).fleet, cluster, identities)
	if err != nil {
		findings = []validate.Finding{{Rule: validate.RuleConfig, Severity: validate.Error, Cluster: cluster, Message: err.Error()}}
	}
	for _, f := range validate.Stops(h.load(revision).secrets()).Of(cluster) {
		same := func(known validate.Finding) bool { return known.File == f.File && known.Message == f.Message }
		if base == nil || !slices.ContainsFunc(h.load(base).secrets(), same) {
			findings = append(findings, f)
		}
	}
	return findings
}

// first validates the revision that a cluster starts from.
func (h *history) first(cluster string, revision *gitsource.Revision, on place) folded {
	result := h.start(cluster, revision, on.now)
	if result.good != nil {
		if findings := h.contentFindings(cluster, nil, revision); len(findings) > 0 {
			return folded{head: revision.Commit, refused: sentences(findings)}
		}
	}
	return result
}
