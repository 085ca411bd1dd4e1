package await

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/gittest"
	"ichor.maesh.dev/internal/testing/tier"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// readyAt returns the status of a Ready cluster that has applied the first of the commits.
func readyAt(commits ...string) *reconcile.Status {
	c := reconcile.ClusterStatus{Name: "prod", Ready: true, Reason: "Ready", Branch: &statefile.Branch{Name: "main"},
		Revision: reconcile.RevisionStatus{Applied: commits[0], Observed: commits[0]}}
	for _, hash := range commits {
		c.Branch.Commits = append(c.Branch.Commits, statefile.Commit{Hash: hash})
	}
	return &reconcile.Status{Clusters: []reconcile.ClusterStatus{c}}
}

// refusing returns the status of a cluster that has refused the first commit and applied the last.
func refusing(commits ...string) *reconcile.Status {
	status := readyAt(commits...)
	r := &status.Clusters[0].Revision
	r.Applied, r.Refused = commits[len(commits)-1], &reconcile.RefusedRevision{Commit: commits[0], Findings: []string{"a typo"}}
	return status
}

func TestCheck_Commit(t *testing.T) {
	failed := readyAt("c", "b", "a")
	failed.Clusters[0].History = []statefile.HistoryEntry{{Commit: statefile.Commit{Hash: "b"},
		CommitOutcome: statefile.CommitOutcome{Result: statefile.ResultFailure, Reason: "RolloutStopped", Message: "it crashed"}}}
	stale := readyAt("b", "a")
	stale.Clusters[0].Freshness = &reconcile.Freshness{}
	stale.Clusters[0] = stale.Clusters[0].Expire(0)
	for name, c := range map[string]struct {
		status *reconcile.Status
		want   Verdict
	}{
		"not seen":   {readyAt("a"), Verdict{Pending: "cluster prod: the agent has not applied it yet, and is at commit a"}},
		"applied":    {readyAt("b", "a"), Verdict{}},
		"stale":      {stale, Verdict{Pending: "cluster prod: no agent has confirmed the status within 1m0s; last reported as Ready"}},
		"superseded": {readyAt("c", "b", "a"), Verdict{Notes: []string{"cluster prod: commit b was superseded by c"}}},
		"refused":    {refusing("b", "a"), Verdict{Failure: "commit b failed on cluster prod: RevisionRefused: a typo"}},
		"skipped":    {refusing("c", "b", "a"), Verdict{Failure: "commit b failed on cluster prod: RevisionRefused: it was skipped, and commit c after it is refused too"}},
		"before one": {refusing("c", "b"), Verdict{}},
		"corrected":  {failed, Verdict{Failure: "commit b failed on cluster prod: RolloutStopped: it crashed"}},
	} {
		require.Equal(t, c.want, (&Goal{commit: "b"}).Check(c.status), name)
	}
	require.Contains(t, (&Goal{commit: "b", clusters: []string{"new"}}).Check(readyAt("b")).Pending, "cluster new: it has no state yet")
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
	goal, err := NewGoal(dir, "", true)
	require.NoError(t, err)
	require.Contains(t, goal.Check(readyAt(old)).Pending, "and the branch at "+head[:12])
	require.Zero(t, goal.Check(readyAt(head, old)))
	require.Zero(t, goal.Check(readyAt("newer", head, old)))
	require.Zero(t, goal.Check(readyAt("of another repository")))
	require.Contains(t, goal.Check(refusing(head, old)).Failure, "a typo")
	require.Contains(t, goal.Check(refusing(old, "older")).Pending, "is refused", "its correction is on its way")

	goal, err = NewGoal(dir, "HEAD~1", true)
	require.NoError(t, err)
	require.Equal(t, old, goal.commit)
	_, err = NewGoal(dir, "no-such-branch", true)
	require.ErrorContains(t, err, "no-such-branch")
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
		goal, err := NewGoal(dir, "HEAD", true)
		require.NoError(t, err)
		status := readyAt(goal.commit)
		require.Contains(t, goal.Check(status).Pending, "cluster new: it has no state yet", name)

		status.Clusters = append(status.Clusters, status.Clusters[0])
		status.Clusters[1].Name = "new"
		require.Zero(t, goal.Check(status), name)

		goal, err = NewGoal(dir, "HEAD", false)
		require.NoError(t, err)
		require.Zero(t, goal.Check(readyAt(goal.commit)), "only the named clusters count")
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
