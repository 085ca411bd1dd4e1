package revisions

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/validate"
)

// withoutReturned drops the mistakes that the cluster has run with before, so that a correction can be reverted.
// check returns the findings of the same revision against another base.
func (h *History) withoutReturned(findings []validate.Finding, at Position, check func(base *gitsource.Revision) []validate.Finding) []validate.Finding {
	findings = slices.Clone(findings) // They are cached.
	validate.TolerateReturned(findings, func(yield func([]validate.Finding) bool) {
		commits := []string{at.Applied}
		if at.Earlier != nil {
			commits = append(commits, at.Earlier()...)
		}
		for _, commit := range commits {
			base, err := h.config.Source.At(commit)
			if err == nil && !yield(check(base)) {
				return
			}
		}
	})
	return slices.DeleteFunc(findings, func(f validate.Finding) bool { return !isError(f) })
}
