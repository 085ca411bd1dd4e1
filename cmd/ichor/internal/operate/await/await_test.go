package await

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
)

// readyAt returns the status of a Ready cluster that has applied the first of the commits.
func readyAt(commits ...string) *status.Status {
	c := status.ClusterStatus{Name: "prod", Ready: true, Reason: "Ready", Branch: &clusterstate.Branch{Name: "main"},
		Revision: status.RevisionStatus{Applied: commits[0], Observed: commits[0]}}
	for _, hash := range commits {
		c.Branch.Commits = append(c.Branch.Commits, clusterstate.Commit{Hash: hash})
	}
	c.Assess()
	return &status.Status{Clusters: []status.ClusterStatus{c}}
}

// refusing returns the status of a cluster that has refused the first commit and applied the last.
func refusing(commits ...string) *status.Status {
	current := readyAt(commits...)
	r := &current.Clusters[0].Revision
	r.Applied, r.Refused = commits[len(commits)-1], &status.RefusedRevision{Commit: commits[0], Findings: []string{"a typo"}}
	current.Clusters[0].Assess()
	return current
}

func TestCheck_Commit(t *testing.T) {
	failed := readyAt("c", "b", "a")
	failed.Clusters[0].History = []clusterstate.HistoryEntry{{Commit: clusterstate.Commit{Hash: "b"},
		CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultFailure, Reason: "RolloutStopped", Message: "it crashed"}}}
	passedOver := readyAt("c", "b", "a")
	passedOver.Clusters[0].History = []clusterstate.HistoryEntry{
		{Commit: clusterstate.Commit{Hash: "b"}, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuperseded, Reason: clusterstate.ReasonNotChecked}},
		{Commit: clusterstate.Commit{Hash: "c"}, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultPending}, Files: "1"},
	}
	stale := readyAt("b", "a")
	stale.Clusters[0].Freshness = &status.Freshness{}
	stale.Clusters[0] = stale.Clusters[0].Expire(0)
	for name, c := range map[string]struct {
		status *status.Status
		want   string
	}{
		"not seen":   {readyAt("a"), "pending: cluster prod: the agent has not applied it yet, and is at commit a"},
		"applied":    {readyAt("b", "a"), "ok"},
		"stale":      {stale, "fault: cluster prod: the last reported status is too old to trust"},
		"superseded": {readyAt("c", "b", "a"), "ok (cluster prod: commit b was superseded by c)"},
		"refused":    {refusing("b", "a"), "final fault: commit b failed on cluster prod: RevisionRefused: a typo"},
		"skipped":    {refusing("c", "b", "a"), "final fault: commit b failed on cluster prod: RevisionRefused: it was skipped, and commit c after it is refused too"},
		"before one": {refusing("c", "b"), "final fault: cluster prod: commit c is refused"},
		"corrected":  {failed, "final fault: commit b failed on cluster prod: RolloutStopped: it crashed"},
		"unchecked":  {passedOver, "final fault: commit b has no outcome of its own, because cluster prod passed over it to catch up; ask about commit c"},
		"a remedy":   {refusing("a", "older"), "fault: cluster prod: the agent has not applied it yet, and is at commit a"},
	} {
		require.Equal(t, c.want, check(&Goal{commit: "b"}, c.status), name)
	}
	require.Contains(t, check(&Goal{commit: "b", clusters: []string{"new"}}, readyAt("b")), "pending: cluster new: it has no state yet")
}

var timeout = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)

// check describes the progress on one line.
func check(g *Goal, status *status.Status) string {
	p := g.Check(status, timeout)
	text := string(p.Verdict)
	if p.Final {
		text = "final " + text
	}
	if !p.Reached() {
		text += ": " + p.Message
	}
	if len(p.Notes) > 0 {
		text += " (" + strings.Join(p.Notes, "; ") + ")"
	}
	return text
}

func TestCheck_EndsAWaitThatCannotSucceed(t *testing.T) {
	for name, c := range map[string]struct {
		verdict status.Verdict
		commit  string
		final   bool
	}{
		"work":                     {status.Verdict{}, "b", false},
		"a person":                 {status.Verdict{NeedsPerson: true}, "b", true},
		"a person, without commit": {status.Verdict{NeedsPerson: true}, "", true},
		"a person who has pushed":  {status.Verdict{NeedsPerson: true}, "c", false},
		"a short freeze":           {status.Verdict{NotBefore: timeout.Add(-time.Minute)}, "b", false},
		"a long freeze":            {status.Verdict{NotBefore: timeout.Add(time.Minute)}, "b", true},
	} {
		current := readyAt("b", "a")
		current.Clusters[0].Ready = false
		current.Clusters[0].Sync.LastSuccessful = nil
		current.Clusters[0].Verdict = c.verdict
		current.Clusters[0].Verdict.Status = status.VerdictPending
		p := (&Goal{commit: c.commit}).Check(current, timeout)
		require.Equal(t, status.VerdictPending, p.Verdict, name)
		require.Equal(t, c.final, p.Final, name)
	}
}

func TestCheck_FollowsThePushedBranch(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	git := func(args ...string) string {
		out, err := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=Test", "-c", "user.email=test@example.com"}, args...)...).CombinedOutput()
		require.NoError(t, err, string(out))
		return strings.TrimSpace(string(out))
	}
	push := func() string {
		git("commit", "--allow-empty", "-m", "a change")
		git("update-ref", "refs/remotes/origin/main", "HEAD")
		return git("rev-parse", "HEAD")
	}
	git("init", "-b", "main")
	old, head := push(), push()
	goal, err := NewGoal(checkoutOf(t, dir), "", true)
	require.NoError(t, err)
	require.Contains(t, check(goal, readyAt(old)), "and the branch at "+head[:12])
	require.Equal(t, "ok", check(goal, readyAt(head, old)))
	require.Equal(t, "ok", check(goal, readyAt("newer", head, old)))
	require.Equal(t, "ok", check(goal, readyAt("of another repository")))
	require.Contains(t, check(goal, refusing(head, old)), "a typo")
	require.Contains(t, check(goal, refusing(old, "older")), "is refused", "its correction is on its way")

	goal, err = NewGoal(checkoutOf(t, dir), "HEAD~1", true)
	require.NoError(t, err)
	require.Equal(t, old, goal.commit)
	mistake, fix := push(), push()
	tooOld := readyAt(fix, mistake)
	tooOld.Clusters[0].History = []clusterstate.HistoryEntry{
		{Commit: clusterstate.Commit{Hash: mistake}, CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultFailure, Message: "a later mistake"}},
	}
	require.True(t, goal.Check(tooOld, time.Time{}).Reached(), "an old commit is no part of the oldest one that the status lists")
	tooOld.Clusters[0].History = slices.Repeat(tooOld.Clusters[0].History, clusterstate.MaxHistory)
	require.Contains(t, check(goal, tooOld), "is unknown, because it is older than the history")
	// The history has kept an earlier success, and has dropped the commits after it before a later one succeeded.
	success := clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess}
	tooOld.Clusters[0].History[0] = clusterstate.HistoryEntry{Commit: clusterstate.Commit{Hash: old}, CommitOutcome: success, Files: "1"}
	tooOld.Clusters[0].History[clusterstate.MaxHistory-1] = clusterstate.HistoryEntry{Commit: clusterstate.Commit{Hash: fix}, CommitOutcome: success, Files: "2"}
	goal, err = NewGoal(checkoutOf(t, dir), head, true)
	require.NoError(t, err)
	require.Contains(t, check(goal, tooOld), "is unknown, because it is older than the history")
	_, err = NewGoal(checkoutOf(t, dir), "no-such-branch", true)
	require.ErrorContains(t, err, "no-such-branch")

	git("switch", "-c", "topic")
	git("commit", "--allow-empty", "-m", "a pull request")
	git("switch", "main")
	git("merge", "--no-ff", "-m", "a merge", "topic")
	merge := git("rev-parse", "HEAD")
	goal, err = NewGoal(checkoutOf(t, dir), "topic", true)
	require.NoError(t, err)
	require.Contains(t, check(goal, readyAt(head, old)), "has not applied it yet")
	require.Contains(t, check(goal, refusing(merge, head)), "a typo")
	require.True(t, goal.Check(readyAt(merge, head, old), time.Time{}).Reached())
}

func TestCheck_WaitsForEveryClusterInTheCommit(t *testing.T) {
	tier.Integration(t)
	server := gittest.New(t)
	cluster := func(name string) string { return fleettest.Cluster(name, "1f3a9c0d2b4e6f78", "10.0.0.10", 1) }
	server.Commit(gittest.Files{"prod.yaml": cluster("prod")})
	server.Commit(gittest.Files{"new.yaml": cluster("new")})
	server.Commit(gittest.Files{"README.md": "a later commit of the same push"})
	for name, flags := range map[string][]string{"full": nil, "shallow": {"--depth=1"}} {
		dir := t.TempDir()
		out, err := exec.Command("git", append([]string{"clone", "file://" + server.Dir, dir}, flags...)...).CombinedOutput()
		require.NoError(t, err, string(out))
		goal, err := NewGoal(checkoutOf(t, dir), "HEAD", true)
		require.NoError(t, err)
		status := readyAt(goal.commit)
		require.Contains(t, check(goal, status), "cluster new: it has no state yet", name)

		status.Clusters = append(status.Clusters, status.Clusters[0])
		status.Clusters[1].Name = "new"
		require.Equal(t, "ok", check(goal, status), name)

		goal, err = NewGoal(checkoutOf(t, dir), "HEAD", false)
		require.NoError(t, err)
		require.Equal(t, "ok", check(goal, readyAt(goal.commit)), "only the named clusters count")
	}
}

func TestAwaitsOnlyHealth_InObserveMode(t *testing.T) {
	c := &readyAt("a").Clusters[0]
	c.Observing = true
	c.Ready = false
	c.Health.Status = "Degraded"
	c.Sync.LastSuccessful = nil
	require.True(t, (&Goal{}).AwaitsOnlyHealth(c))
	require.False(t, (&Goal{commit: "b"}).AwaitsOnlyHealth(c))
}

func checkoutOf(t *testing.T, dir string) *access.Checkout {
	checkout, err := access.OpenCheckout(dir, access.Scope{})
	require.NoError(t, err)
	return checkout
}
