package revisions

import (
	"regexp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
)

// positions matches the line and column in a finding, which other edits of its file move.
var positions = regexp.MustCompile(`(:\d+)+:`)

// Origins returns the commits that have brought the findings of the newest one, the newest first. It returns nil if
// the newest commit is applied, or is refused for its signature.
func (s Selection) Origins() (commits []string) {
	if s.unsigned != nil {
		return nil
	}
	mistakes := func(findings []string) []string {
		return xslices.Map(findings, func(finding string) string { return positions.ReplaceAllString(finding, ":") })
	}
	open := mistakes(s.Refused)
	for n, step := range slices.Backward(s.Steps) {
		if len(open) == 0 {
			break
		}
		var before []string
		if n > 0 {
			before = mistakes(s.Steps[n-1].Findings)
		}
		inherited := xslices.Filter(open, func(mistake string) bool { return slices.Contains(before, mistake) })
		if len(inherited) < len(open) {
			commits = append(commits, step.Revision.Commit)
			// Its revert brings back the mistakes that it has replaced or hidden.
			own := mistakes(step.Findings)
			inherited = append(inherited, xslices.Filter(before, func(mistake string) bool { return !slices.Contains(own, mistake) })...)
		}
		open = inherited
	}
	return commits
}
