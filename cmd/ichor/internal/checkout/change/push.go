package change

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// CheckPush refuses a commit of the files if the agent would refuse it because of the unpushed
// commits before it, of which there are that many. Like the agent, it validates each commit against
// the last one that was accepted. It must follow Load.
func (r *Repository) CheckPush(engine *validate.Engine, unpushed int, files map[string][]byte) error {
	pushed, revisions := r.splitHistory(unpushed)
	if pushed == nil {
		return nil
	}
	load := func(revision *gitsource.Revision) loadedCommit {
		earlier := r.loadCommit(revision)
		return loadedCommit{revision.Commit, earlier.Fleet, earlier.Problems}
	}
	base := load(pushed)
	commits := xslices.Map(revisions, load)
	_, last := r.readCommit(files)
	commits = append(commits, last)

	history := validate.WithHistory((&Base{Tip: pushed}).history(r))
	names := xslices.Map(slices.Concat(base.fleet.Clusters, last.fleet.Clusters), func(c *schema.TalosCluster) string { return c.Metadata.Name })
	slices.Sort(names)
	for _, cluster := range slices.Compact(names) {
		if err := checkSteps(engine, cluster, base, commits, history); err != nil {
			return err
		}
	}
	return nil
}

// splitHistory returns the last n first parents up to HEAD, oldest first, and the commit before
// them. That is nil if n is zero, or if nothing was pushed: an agent then starts with HEAD.
func (r *Repository) splitHistory(n int) (before *gitsource.Revision, last []*gitsource.Revision) {
	head, err := r.Checkout.Revision("HEAD")
	if err != nil || n == 0 || n > maxHistory {
		return nil, nil
	}
	last = []*gitsource.Revision{head}
	for ancestor := range r.Checkout.Ancestors(head) {
		if len(last) == n {
			slices.Reverse(last)
			return ancestor, last
		}
		last = append(last, ancestor)
	}
	return nil, nil
}

// checkSteps fails if a cluster that is on the accepted commit would not reach the last one.
func checkSteps(engine *validate.Engine, cluster string, accepted loadedCommit, commits []loadedCommit, options ...validate.Option) error {
	var refused string
	var refusal []validate.Finding
	for _, commit := range commits {
		var findings []validate.Finding
		if len(commit.problems) > 0 || !reconcile.SameDeclaration(accepted.fleet, commit.fleet, cluster) {
			var err error
			if findings, err = addedErrors(engine, accepted, commit, options...); err != nil {
				return err
			}
		}
		refusal = forecast.StoppedBy(findings).Of(cluster)
		if len(refusal) == 0 {
			accepted = commit
			refused = ""
		} else if refused == "" {
			refused = commit.commit
		}
	}
	if len(refusal) == 0 {
		return nil
	}
	return fmt.Errorf("the agent would refuse the unpushed commit %.12s: %s: %s", refused, refusal[0].File, refusal[0].Message)
}
