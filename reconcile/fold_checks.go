package reconcile

import (
	"slices"
	"sync"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/bundles"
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
	if len(findings) == 0 {
		findings = h.bundleFindings(cluster, base, revision, known)
		provisional = provisional || len(findings) > 0
	}
	return findings, provisional
}

// bundleFindings refuses a revision whose secrets bundles would not reach the machines: one that
// finishes a CA rotation early, or reverts it. Base may be nil.
func (h *history) bundleFindings(cluster string, base, revision *gitsource.Revision, known *evidence) []validate.Finding {
	if known == nil || h.identities == nil || base == nil && !h.allowRewind || !h.content(base, revision).changed[cluster] {
		return nil
	}
	f := h.load(revision)
	object := f.cluster(cluster).Object
	if object == nil {
		return nil
	}
	identities, _ := h.identities() // selectRevision has checked them
	bundle, err := OpenBundle(f.fleet, object, identities)
	if err == nil {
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
func (h *history) contentFindings(cluster string, base, revision *gitsource.Revision) []validate.Finding {
	if h.identities == nil {
		return nil
	}
	step := h.content(base, revision)
	secrets := step.secrets.Of(cluster)
	if !step.changed[cluster] {
		return secrets
	}
	identities, _ := h.identities() // selectRevision has checked them
	findings, err := validate.NewConfigFindings(h.fleetOf(base), h.load(revision).fleet, cluster, identities)
	if err != nil {
		findings = []validate.Finding{{Rule: validate.RuleConfig, Severity: validate.Error, Cluster: cluster, Message: err.Error()}}
	}
	return append(findings, secrets...)
}

// stepContent is the part of contentFindings that all clusters share.
type stepContent struct {
	// changed are the clusters whose configs must be rendered.
	changed map[string]bool
	// secrets are the plaintext secrets that the step introduces.
	secrets validate.Stopped
}

// content compares two revisions once, so that a cluster that the step leaves alone reads neither.
func (h *history) content(base, revision *gitsource.Revision) stepContent {
	return oncePerStep(h, h.contents, base, revision, func() stepContent {
		secretsOf := func(r *gitsource.Revision) []validate.Finding {
			return h.searched.Find(r.Tree, h.roots, h.fleetOf(r)).Findings
		}
		secrets := secretsOf(revision)
		if base != nil && len(secrets) > 0 {
			for _, known := range secretsOf(base) {
				secrets = slices.DeleteFunc(secrets, func(f validate.Finding) bool { return f.File == known.File && f.Message == known.Message })
			}
		}
		changed := validate.ChangedClusters(h.fleetOf(base), h.fleetOf(revision))
		h.mu.Lock()
		defer h.mu.Unlock()
		h.keep(len(changed) + len(secrets))
		return stepContent{changed, validate.Stops(secrets)}
	})
}

// oncePerStep returns the cached result for a step. Concurrent callers wait for one computation.
func oncePerStep[T any](h *history, cache map[[2]string]func() T, base, revision *gitsource.Revision, compute func() T) T {
	key := [2]string{"", revision.Commit}
	if base != nil {
		key[0] = base.Commit
	}
	h.mu.Lock()
	result, known := cache[key]
	if !known {
		result = sync.OnceValue(compute)
		h.keep(1)
		cache[key] = result
	}
	h.mu.Unlock()
	return result()
}

// fleetOf returns the fleet of a revision, or nil for a nil revision.
func (h *history) fleetOf(revision *gitsource.Revision) *schema.Fleet {
	if revision == nil {
		return nil
	}
	return h.load(revision).fleet
}

// first validates the revision that a cluster starts from.
func (h *history) first(cluster string, revision *gitsource.Revision, on place) folded {
	result := h.start(cluster, revision, on.now)
	if result.good != nil {
		if findings := h.contentFindings(cluster, nil, revision); len(findings) > 0 {
			return folded{head: revision.Commit, refused: sentences(findings)}
		}
		if findings := h.bundleFindings(cluster, nil, revision, on.evidence); len(findings) > 0 {
			return folded{head: revision.Commit, refused: sentences(findings), evidence: on.evidence}
		}
	}
	return result
}
