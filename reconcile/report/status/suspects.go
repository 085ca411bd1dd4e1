package status

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxSubject bounds the subject of a commit in a remedy.
const maxSubject = 50

// UpgradeWaits reports whether an upgrade is requested, but has yet to change any machine.
func UpgradeWaits(s *clusterstate.State) bool {
	if s.Upgrade == nil || s.Upgrade.Done > 0 || len(core.Upgrades(s)) > 0 {
		return false
	}
	if s.Trial == nil {
		return true
	}
	isVersion := func(p clusterstate.Part) bool {
		return p.Kind == clusterstate.PartTalos || p.Kind == clusterstate.PartKubernetes
	}
	for _, m := range s.Trial.Machines {
		if slices.ContainsFunc(m.Parts, isVersion) {
			return false
		}
	}
	return true
}

// suspectsOf returns the commits that may have caused a problem, the newest first. Those are the commits
// since the last success that its machines have been sent.
func (c *ClusterStatus) suspectsOf(p Problem) []string {
	if c.Suspects == nil {
		return nil
	}
	if isHold(p) {
		var causes []string
		for _, held := range slices.Backward(c.held) {
			causes = append(causes, xslices.Filter(c.Suspects.Held[held], func(commit string) bool { return !slices.Contains(causes, commit) })...)
		}
		return causes
	}
	ofUpgrade := c.Upgrade != nil && c.Upgrade.Reason == p.Reason
	if ofUpgrade && p.Reason == "ImagePullFailed" {
		kind := clusterstate.PartKubernetes
		if c.Upgrade.Stage == GoalTalos {
			kind = clusterstate.PartTalos
		}
		// Only the image that Git declares now is pulled.
		if commits := c.changing(p.Machines, kind); len(commits) > 0 {
			return commits[:1]
		}
	}
	if c.upgradeWaits && !ofUpgrade {
		return c.changing(p.Machines, clusterstate.PartConfig)
	}
	return c.changing(p.Machines, clusterstate.PartConfig, clusterstate.PartTalos, clusterstate.PartKubernetes)
}

// TooManySuspectsSince returns the last successful commit if the suspects after it are too many to list, or else "".
func (c *ClusterStatus) TooManySuspectsSince() string {
	if c.Suspects == nil {
		return ""
	}
	return c.Suspects.TooManySince
}

// FailsOneOfManySince returns the last successful commit if the sync has failed, and any of the many commits
// after it may be the cause. Otherwise it returns "".
func (c *ClusterStatus) FailsOneOfManySince() string {
	namesCommit := c.Revision.Refused != nil || c.Sync.Failed != nil
	if c.Sync.Result != clusterstate.ResultFailure || namesCommit {
		return ""
	}
	return c.TooManySuspectsSince()
}

// unlistedSuspects returns what a history has of the commits since the last success, if the agent lists no suspects
// although there are several. That is so if they are too many.
func (c *ClusterStatus) unlistedSuspects(history []clusterstate.HistoryEntry) (commits []string) {
	if c.Suspects != nil && len(c.Suspects.Commits) > 0 {
		return nil
	}
	success := (&recorder{entries: history}).last(hasSucceeded)
	if success != nil && success.Files == LastApplied(history).Files {
		return nil
	}
	for _, e := range slices.Backward(history) {
		if hasSucceeded(e) {
			break
		}
		mayChangeMachines := e.Changes == nil || e.Changes.Machines != ""
		if mayChangeMachines && e.Upgrade == "" && !IsProven(history, e.Hash) {
			commits = append(commits, e.Hash)
		}
	}
	if len(commits) == 1 {
		return nil
	}
	return commits
}

// changing returns the suspects that change one of some parts on any of the machines. No machines stand for all.
func (c *ClusterStatus) changing(machines []string, kinds ...clusterstate.PartKind) (commits []string) {
	for _, suspect := range c.Suspects.Commits {
		changes := slices.ContainsFunc(kinds, func(kind clusterstate.PartKind) bool {
			changed, has := suspect.Parts[kind]
			return has && (len(changed) == 0 || len(machines) == 0 || core.ContainsAny(changed, machines))
		})
		if changes {
			commits = append(commits, suspect.Commit)
		}
	}
	return commits
}

// commitsToRevert returns the arguments of 'git revert', or nil if only a person can tell.
func (c *ClusterStatus) commitsToRevert(p Problem) []string {
	if p.ID == RefusedID {
		return c.revertOfRefusal()
	}
	if c.Revision.Refused != nil {
		return nil // The revert may conflict with a refused commit, and would be refused with it.
	}
	held, suspects := c.heldChanges(), c.suspectsOf(p)
	switch {
	case isHold(p), len(suspects) > 0 && containsAll(held, suspects): // One revert ends both problems.
		return held
	case len(suspects) == 1:
		return suspects
	}
	return nil // A revert of several could remove a new machine, or undo a finished upgrade.
}

// revertOfRefusal returns the origins of the refusal and the later commits that would conflict, or nil.
func (c *ClusterStatus) revertOfRefusal() []string {
	newest := c.Revision.Refused.Commit
	if origins := c.refusalOrigins(); slices.Equal(origins, []string{newest}) {
		return origins
	}
	if c.HeldChanges == nil {
		return nil
	}
	return (*c.HeldChanges)[newest]
}

// refusalOrigins returns the commits for which the newest one is refused, or nil if they are not known.
func (c *ClusterStatus) refusalOrigins() []string {
	refused := c.Revision.Refused
	at := c.position(refused.Commit)
	if at >= 0 && c.position(c.Revision.Applied) == at+1 || c.isPull(refused.Commit) {
		return []string{refused.Commit}
	}
	return refused.origins
}

// withRevert gives a renderer the commits that the remedies of a problem revert, and the words for them.
func (c *ClusterStatus) withRevert(renderer remedy.Renderer, p Problem) remedy.Renderer {
	commits := c.commitsToRevert(p)
	renderer.Commits = shortHashes(commits)
	renderer.RevertText = c.describeRevert(p, commits)
	pulls := xslices.Filter(commits, c.isPull)
	switch {
	case len(pulls) == 0:
	case len(pulls) == len(commits):
		renderer.KeepSecondParent = true
	default: // No single command reverts both kinds.
		renderer.Commits = nil
		renderer.RevertText = fmt.Sprintf("revert %s in this order, with -m 2 for %s",
			strings.Join(shortHashes(commits), ", "), strings.Join(shortHashes(pulls), ", "))
	}
	return renderer
}

// describeRevert returns the words for the revert of a problem, or "" if it is that of the newest commit.
// commits is empty if there is no command.
func (c *ClusterStatus) describeRevert(p Problem, commits []string) string {
	suspects := c.suspectsOf(p)
	if p.ID == RefusedID {
		suspects = c.refusalOrigins()
	}
	switch {
	case len(commits) > 1:
		return "revert the commits behind the failure" + c.byAuthors(commits)
	case len(commits) == 1 && commits[0] != c.newestOf(p):
		return "revert the earlier commit" + c.quotedSubject(commits[0]) + c.byAuthors(commits)
	case len(commits) == 1, p.ID == RefusedID && len(suspects) == 0:
		return ""
	case len(suspects) > 1:
		return "revert whichever commits are at fault, of " + strings.Join(shortHashes(suspects), ", ") + c.byAuthors(suspects)
	case len(suspects) == 1:
		return fmt.Sprintf("revert the change of commit %.12s%s%s", suspects[0], c.quotedSubject(suspects[0]), c.byAuthors(suspects))
	case c.TooManySuspectsSince() != "":
		return DescribeRevertSince(c.TooManySuspectsSince())
	case len(c.unlistedSuspects(c.History)) > 0:
		if success := LastSuccess(c.History, clusterstate.Commit{}, ""); success != nil {
			return DescribeRevertSince(success.Hash)
		}
		return "revert whichever commits are at fault"
	case c.Suspects != nil && !isHold(p) && len(p.Machines) > 0: // The newest commits have changed only other machines.
		return "revert the commit that last changed " + plural.List(p.Machines, 3)
	}
	return ""
}

// DescribeRevertSince returns the words for a revert if too many commits have followed a success to be listed.
func DescribeRevertSince(success string) string {
	return fmt.Sprintf("revert whichever commits are at fault, of those since %.12s", success)
}

func (c *ClusterStatus) isPull(commit string) bool {
	return c.Pulls != nil && slices.Contains(*c.Pulls, commit)
}

// newestOf returns the newest commit that has a problem.
func (c *ClusterStatus) newestOf(p Problem) string {
	if p.ID == RefusedID {
		return c.Revision.Refused.Commit
	}
	return c.Revision.Applied
}

// quotedSubject returns "" or a text that starts with a space.
func (c *ClusterStatus) quotedSubject(hash string) string {
	subject := c.Commit(hash).Subject
	if subject == "" {
		return ""
	}
	return fmt.Sprintf(` "%s"`, printable.Truncate(subject, maxSubject))
}

// byAuthors returns "" or a text that starts with a space.
func (c *ClusterStatus) byAuthors(commits []string) string {
	var authors []string
	for _, hash := range commits {
		if author := c.Commit(hash).Author; author != "" && !slices.Contains(authors, author) {
			authors = append(authors, author)
		}
	}
	if len(authors) == 0 {
		return ""
	}
	return " (by " + plural.List(authors, 3) + ")"
}

func shortHashes(commits []string) []string {
	return xslices.Map(commits, func(hash string) string { return fmt.Sprintf("%.12s", hash) })
}

// failedCommit returns the value of Sync.Failed.
func (c *ClusterStatus) failedCommit() *clusterstate.Commit {
	if c.Sync.Result != clusterstate.ResultFailure {
		return nil
	}
	suspects := c.suspectsOfFailure()
	if c.Revision.Refused != nil {
		suspects = c.refusalOrigins()
	}
	if len(suspects) == 0 || suspects[0] == c.Sync.Attempted.Hash {
		return nil
	}
	return new(c.Commit(suspects[0]))
}

// suspectsOfFailure returns the suspects of the problem that fails the applied commit, or nil.
func (c *ClusterStatus) suspectsOfFailure() []string {
	if p := c.failingProblem(); p != nil {
		return c.suspectsOf(*p)
	}
	return nil
}

// FailingMachine returns a machine that fails after a change, or "", and the commits that it is suspected of.
func FailingMachine(c *ClusterStatus) (machine string, commits []string) {
	p := xslices.Find(c.Problems, blamesCommit)
	if p == nil {
		return "", nil
	}
	return p.Machines[0], c.suspectsOf(*p)
}
