package revisions

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/validate"
)

// Leak is a commit that adds plaintext secrets. They stay in Git even if a later commit removes them.
type Leak struct {
	Commit string
	// Findings say where the secrets are, and quote none.
	Findings []string
}

// leaksIn returns the commits that add plaintext secrets for a cluster. commits follow base, oldest first.
func (h *History) leaksIn(cluster string, base *gitsource.Revision, commits []*gitsource.Revision) (leaks []Leak) {
	if h.config.Identities == nil {
		return nil // Only the rules are checked.
	}
	for _, commit := range commits {
		if findings := h.addedSecrets(base, commit).Of(cluster); len(findings) > 0 {
			leaks = append(leaks, Leak{Commit: commit.Commit, Findings: describe(findings)})
		}
		base = commit
	}
	return leaks
}

// addedSecrets returns the plaintext secrets of a revision that base, which may be nil, does not have.
func (h *History) addedSecrets(base, revision *gitsource.Revision) validate.Stopped {
	secrets := h.secretsOf(revision)
	if base == nil || len(secrets) == 0 {
		return validate.Stops(secrets)
	}
	known := h.secretsOf(base)
	return validate.Stops(xslices.Filter(secrets, func(f validate.Finding) bool {
		return !slices.ContainsFunc(known, func(k validate.Finding) bool { return f.File == k.File && f.Message == k.Message })
	}))
}

// secretsOf searches a revision once for all clusters. The result is shared, and must not be modified.
func (h *History) secretsOf(revision *gitsource.Revision) []validate.Finding {
	return oncePerStep(h, h.secrets, nil, revision, func() []validate.Finding {
		found := h.searched.Find(revision.Tree, h.config.Roots, h.Load(revision).Fleet).Findings
		h.mu.Lock()
		defer h.mu.Unlock()
		h.reserve(len(found))
		return found
	})
}
