package localhead

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
)

func TestCompare(t *testing.T) {
	tier.Integration(t)
	const id = "1f3a9c0d2b4e6f78"
	dir := t.TempDir()
	options := Options{Apply: "ichor apply", Push: "git push"}
	git := func(args ...string) string {
		out, err := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=Test", "-c", "user.email=test@example.com"}, args...)...).CombinedOutput()
		require.NoError(t, err, string(out))
		return strings.TrimSpace(string(out))
	}
	commit := func(name, content string) string {
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		git("add", "-A")
		git("commit", "-m", name)
		return git("rev-parse", "HEAD")
	}
	push := func() { git("update-ref", "refs/remotes/origin/main", "HEAD") }
	c := &status.ClusterStatus{Name: "prod", ID: id, Freshness: &status.Freshness{ByApply: true}, Branch: &clusterstate.Branch{Name: "main"}}
	compare := func(attempted string) string {
		c.Sync.Attempted.Hash = attempted
		status := Read(options).Compare(c)
		if status == nil {
			return ""
		}
		_, text, _ := strings.Cut(status.String(), ") ")
		return text
	}
	unfetched := strings.Repeat("a", 40)
	require.Empty(t, compare(unfetched), "there is no checkout")

	git("init", "-b", "main")
	var err error
	options.Checkout, err = access.OpenCheckout(dir, access.Scope{Clusters: []string{"prod"}})
	require.NoError(t, err)
	first := commit("prod.yaml", fleettest.Cluster("prod", id, "10.0.0.10", 1))
	push()
	require.Empty(t, compare(first))
	commit("operations/backup.yaml", "")
	require.Empty(t, compare(first), "an operation is no change")
	commit("patch.yaml", "machine: {}")
	require.Equal(t, "is not applied to prod; run 'ichor apply'", compare(first))

	c.Freshness.ByApply = false
	require.Equal(t, "is not pushed; run 'git push'", compare(first))
	require.False(t, Read(options).Compare(c).Due)
	require.Equal(t, "is not pushed; run 'git push'", compare(unfetched))
	options.Watched = true
	require.Equal(t, "is not applied to prod yet", compare(first))
	require.True(t, Read(options).Compare(c).Due)
	options.Watched = false
	push()
	require.Equal(t, "is not applied to prod yet", compare(first))
	require.True(t, Read(options).Compare(c).Due)
	require.Empty(t, compare(unfetched))

	git("switch", "-c", "topic")
	later := commit("prod.yaml", "broken: [")
	require.Equal(t, "is not merged into main, which the agent watches", compare(first))
	git("switch", "main")
	require.Empty(t, compare(later), "the checkout is only behind")
	options.Pull = "git pull"
	c.Runner = remedy.Agent
	require.Nil(t, Read(options).Behind(c), "no remedy needs the commit")
	c.Problems = []status.Problem{{Remedies: []remedy.Remedy{remedy.Revert}}}
	for _, attempted := range []string{later, unfetched} {
		c.Sync.Attempted.Hash = attempted
		require.Contains(t, Read(options).Behind(c).String(), "is behind the branch that the agent watches; run 'git pull'")
	}
	c.Sync.Attempted.Hash = first
	require.Nil(t, Read(options).Behind(c))

	c.Freshness.ByApply = true
	git("switch", "topic")
	require.Equal(t, "is not applied to prod; run 'ichor apply'", compare(first), "the run reports the broken file")
	git("rm", "prod.yaml", "patch.yaml", "operations/backup.yaml")
	commit("README.md", "")
	require.Equal(t, "no longer declares prod, so its machines run unmanaged; to finish retiring it, delete prod/ in the state", compare(first))
	git("switch", "main")
	c.ID = "another fleet"
	require.Empty(t, compare(first))
}
