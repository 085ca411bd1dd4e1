package revisions

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/validate"
)

// refusals returns the findings that keep a cluster from moving from base to a revision, and
// whether the answer can change with the evidence.
func (h *History) refusals(cluster string, base, revision *gitsource.Revision, at Position) (findings []validate.Finding, provisional bool) {
	known := at.Evidence
	ofRules := func(base *gitsource.Revision) []validate.Finding { return h.Validate(base, revision).Of(cluster) }
	ofContent := func(base *gitsource.Revision) []validate.Finding { return h.contentFindings(cluster, base, revision) }
	findings = ofRules(base)
	// A document that does not parse is refused whatever the nodes run.
	provisional = known != nil && len(findings) > 0 &&
		!slices.ContainsFunc(findings, func(f validate.Finding) bool { return f.Rule == validate.RuleSchema })
	if provisional && slices.ContainsFunc(findings, known.couldClear) {
		contents := h.Load(revision)
		findings = h.checkAll(h.LoadToCompare(base), contents, validate.WithRunning(cluster, known.running), validate.WithRemovalOutcomes(known.removals))
		findings = h.stops(contents, findings).Of(cluster)
	}
	findings = h.withoutReturned(findings, at, ofRules)
	if len(findings) == 0 {
		findings = h.withoutReturned(ofContent(base), at, ofContent)
	}
	if len(findings) == 0 {
		findings = h.stateFindings(cluster, base, revision, known)
		provisional = provisional || len(findings) > 0
	}
	return findings, provisional
}

// stateFindings returns the findings that only the evidence can show. Base and known may be nil.
func (h *History) stateFindings(cluster string, base, revision *gitsource.Revision, known *Evidence) []validate.Finding {
	if known == nil {
		return nil
	}
	findings := h.bundleFindings(cluster, base, revision, known)
	if base == nil || h.change(base, revision).touched[cluster] {
		findings = append(findings, known.members.Check(cluster, h.LoadToCompare(base).fleet(), h.Load(revision).Fleet)...)
	}
	return findings
}

// bundleFindings refuses a revision whose secrets bundles would not reach the machines: one that
// finishes a CA rotation early, or reverts it. Base may be nil.
func (h *History) bundleFindings(cluster string, base, revision *gitsource.Revision, known *Evidence) []validate.Finding {
	firstRevision := base == nil && !h.config.AllowRewind
	if h.config.Identities == nil || firstRevision || !h.change(base, revision).render[cluster] {
		return nil
	}
	contents := h.Load(revision)
	object := contents.Cluster(cluster).Object
	if object == nil {
		return nil
	}
	identities, _ := h.config.Identities() // The caller of Select has checked them.
	bundle, err := bundles.Open(contents.Fleet, object, identities)
	if err == nil {
		bundle, _ = bundles.WithNext(bundle, contents.Fleet, object, identities) // Select reports a missing one.
		_, err = bundles.Select(bundle, &known.cas)
	} else if known.cas.Rotation == nil {
		return nil // The pass reports a bundle that it cannot decrypt.
	}
	if err == nil {
		return nil
	}
	return []validate.Finding{{Rule: validate.RuleConfig, Severity: validate.Error, Position: object.Source.At("spec.secrets.file"),
		Kind: schema.KindCluster, Name: cluster, Cluster: cluster, Message: err.Error()}}
}

// contentFindings runs the checks of `ichor validate` that are not CEL rules: rendered configs and
// plaintext secrets. Base may be nil. What base already has is not reported, so that a cluster that
// runs with a finding still gets other commits, such as new backup credentials.
func (h *History) contentFindings(cluster string, base, revision *gitsource.Revision) []validate.Finding {
	if h.config.Identities == nil {
		return nil
	}
	change := h.change(base, revision)
	secrets := change.secrets.Of(cluster)
	if !change.render[cluster] {
		return secrets
	}
	identities, _ := h.config.Identities() // The caller of Select has checked them.
	findings, err := validate.NewConfigFindings(h.LoadToCompare(base).fleet(), h.Load(revision).Fleet, cluster, identities)
	if err != nil {
		findings = []validate.Finding{{Rule: validate.RuleConfig, Severity: validate.Error, Cluster: cluster, Message: err.Error()}}
	}
	return append(findings, secrets...)
}

// contentChange is the part of contentFindings that all clusters share.
type contentChange struct {
	// touched holds the clusters whose files differ.
	touched map[string]bool
	// render holds the clusters whose configs can differ.
	render map[string]bool
	// secrets are the plaintext secrets that the step introduces.
	secrets validate.Stopped
}

// change compares two revisions once, so that a cluster that the step leaves alone reads neither.
func (h *History) change(base, revision *gitsource.Revision) contentChange {
	return oncePerStep(h, h.changes, base, revision, func() contentChange {
		old, proposed := h.LoadToCompare(base), h.Load(revision)
		secrets := h.addedSecrets(base, revision)
		touched := map[string]bool{}
		for cluster := range proposed.parts {
			if old.Digest(cluster) != proposed.Digest(cluster) {
				touched[cluster] = true
			}
		}
		render := validate.ChangedClusters(old.only(touched), proposed.only(touched))
		h.mu.Lock()
		defer h.mu.Unlock()
		h.reserve(len(touched) + len(render) + len(secrets.All) + len(secrets.Clusters))
		return contentChange{touched: touched, render: render, secrets: secrets}
	})
}
