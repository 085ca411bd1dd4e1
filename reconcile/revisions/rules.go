package revisions

import (
	"hash/maphash"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// separator is a Validator that can tell which clusters it may check apart. [*validate.Engine] is one.
type separator interface {
	Separable(*schema.Fleet) bool
	Keys(*schema.Fleet) []string
}

// Validate returns what the rules refuse in the step from base, which may be nil, to a revision.
func (h *History) Validate(base, revision *gitsource.Revision) validate.Stopped {
	return oncePerStep(h, h.verdicts, base, revision, func() validate.Stopped {
		old, proposed := h.LoadToCompare(base), h.Load(revision)
		if old == nil || proposed.whole == (Digest{}) || old.whole != proposed.whole {
			return h.judge(old, proposed)
		}
		if last := h.idle.Load(); last != nil && last.fleet == proposed.whole {
			return last.stopped
		}
		stopped := h.judge(old, proposed)
		if len(stopped.All)+len(stopped.Clusters) == 0 { // A rule may have timed out.
			h.idle.Store(&idleVerdict{proposed.whole, stopped})
		}
		return stopped
	})
}

// idleVerdict is the verdict of every step that leaves a fleet as it is.
type idleVerdict struct {
	fleet   Digest
	stopped validate.Stopped
}

// judge is Validate without the caches of steps. Old may be nil.
func (h *History) judge(old, proposed *Contents) validate.Stopped {
	findings := h.checkChanged(old, proposed)
	if old == nil { // The cluster may have run with them, and needs its backups and restores.
		findings = slices.DeleteFunc(findings, validate.Finding.Tolerated)
	}
	h.mu.Lock()
	h.reserve(len(findings))
	h.mu.Unlock()
	return h.stops(proposed, findings)
}

// stops groups the findings of the rules together with those of loading a revision.
func (h *History) stops(contents *Contents, findings []validate.Finding) validate.Stopped {
	findings = slices.Concat(findings, validate.FromProblems(contents.Problems), forecast.SkippedDocuments(contents.Fleet, h.config.Backups))
	return validate.Stops(findings, forecast.SkippedKinds(h.config.Backups)...)
}

// checkAll evaluates the rules on every cluster. Old may be nil.
func (h *History) checkAll(old, proposed *Contents, options ...validate.Option) []validate.Finding {
	return h.config.Validator.Check(old.fleet(), proposed.Fleet, append(options, validate.WithProblems(proposed.Problems))...)
}

// checkChanged returns what checkAll returns. It reuses the findings of each cluster that has made
// the same change before, usually none, and shares no key with another cluster.
func (h *History) checkChanged(old, proposed *Contents) []validate.Finding {
	validator, can := h.config.Validator.(separator)
	if !can || len(proposed.Problems) > 0 || !validator.Separable(proposed.Fleet) || old != nil && !validator.Separable(old.Fleet) {
		return h.checkAll(old, proposed)
	}
	cacheKey := func(cluster string) [2]Digest {
		if old == nil {
			return [2]Digest{noBase, proposed.Digest(cluster)}
		}
		return [2]Digest{old.Digest(cluster), proposed.Digest(cluster)}
	}
	var findings []validate.Finding
	cacheable, check := h.independent(validator, old, proposed), map[string]bool{}
	h.mu.Lock()
	for cluster, independent := range cacheable {
		if cached, known := h.findings[cacheKey(cluster)]; known && independent {
			findings = append(findings, cached...)
		} else {
			check[cluster] = true
		}
	}
	h.mu.Unlock()

	fresh, byCluster := h.config.Validator.Check(old.only(check), proposed.only(check)), map[string][]validate.Finding{}
	for _, f := range fresh {
		byCluster[f.Cluster] = append(byCluster[f.Cluster], f)
	}
	h.mu.Lock()
	h.reserve(len(check) + len(fresh))
	for cluster := range check {
		// Errors are not cached: a rule may have timed out, and a message may suggest another file.
		if cacheable[cluster] && !slices.ContainsFunc(byCluster[cluster], isError) {
			h.findings[cacheKey(cluster)] = byCluster[cluster]
		}
	}
	h.mu.Unlock()
	findings = append(findings, fresh...)
	validate.Sort(findings)
	return findings
}

func isError(f validate.Finding) bool { return f.Severity != validate.Warning }

// noBase stands for a missing base, which differs from a base that lacks the cluster.
var noBase = Digest{1}

// independent reports, for each cluster in the revisions, whether its findings depend on its own
// files alone.
func (h *History) independent(validator separator, sides ...*Contents) map[string]bool {
	independent, holders := map[string]bool{}, map[uint64]string{}
	for _, side := range sides {
		if side == nil {
			continue
		}
		for cluster, p := range side.parts {
			if _, seen := independent[cluster]; !seen {
				independent[cluster] = true
			}
			for _, key := range h.keysOf(validator, p) {
				if other, held := holders[key]; !held {
					holders[key] = cluster
				} else if other != cluster {
					independent[cluster], independent[other] = false, false
				}
			}
		}
	}
	return independent
}

var keySeed = maphash.MakeSeed()

// keysOf returns hashes of a cluster's keys. A collision only causes more validation.
func (h *History) keysOf(validator separator, p *part) []uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	hashes, known := h.keys[p.digest]
	if !known {
		for _, key := range validator.Keys(&p.fleet) {
			hashes = append(hashes, maphash.String(keySeed, key))
		}
		h.reserve(1)
		h.keys[p.digest] = hashes
	}
	return hashes
}
