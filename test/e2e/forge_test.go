package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/keptport"
)

func TestForge_PullRequestToNotification(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.217.1", 1, 0)
	topic := "topic-" + objectstore.NewNonce()
	g, receiver := w.startGitea(), w.startNtfy(topic)
	first := w.repo.Tip("main")
	g.push(first, "main")

	// One receiver never answers, which must hold up neither the agent nor ntfy.
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(hung.Close)
	agentToken, jobToken := g.newToken("write:repository"), g.newToken("write:issue,read:user")
	w.writeFile("token", agentToken)
	w.writeFile("job-token", jobToken)
	w.writeFile("urls", "ntfy://"+receiver.topic+"?scheme=http\n")
	w.git.URL = g.url + "/ops/fleet.git"
	flags := []string{"--forge", "gitea", "--forge-token-file", w.path("token"), "--notify-url-file", w.path("urls")}

	checked := w.ichor(append([]string{"check", "--repo", w.git.URL, "--git-token-file", w.path("token"), "--notify-test"}, flags...)...)
	require.Regexp(t, `OK +forge +the token can read.*\nOK +notify +ntfy \(line 1\): sent a test message`, checked.out)

	w.writeFile("urls", "generic+"+hung.URL+"/"+topic+"\nntfy://"+receiver.topic+"?scheme=http\n")
	listen := keptport.Reserve(w.t)
	a := w.startAgent("a", append(flags, "--listen", listen, "--log-level", "debug")...)
	g.awaitStatus(first, "success")

	// A pull request gets one comment, which follows its branch.
	w.setting("70000")
	g.push(w.push(), "topic")
	g.call(http.MethodPost, giteaRepo+"/pulls", map[string]any{"title": "Raise the limit", "head": "topic", "base": "main"}, nil)
	require.Contains(t, g.plan(first, "job-token", 0, "created"), "70000")
	w.setting("80000")
	w.files[clusterDir+"/hostile.yaml"] = "apiVersion: ichor.maesh.dev/v1alpha1\nkind: \"@ops #1 <img src=x> [a](https://x.example) :smile:\"\n"
	g.push(w.push(), "topic")
	comment := g.plan(first, "job-token", 1, "updated")
	require.Contains(t, comment, "x.example")
	rendered := g.call(http.MethodPost, "/markdown", map[string]any{"Text": comment, "Mode": "comment", "Context": "ops/fleet"}, nil)
	require.NotRegexp(t, `<a |<img|emoji`, rendered)
	w.files[clusterDir+"/hostile.yaml"] = nil
	merged := w.push()
	delete(w.files, clusterDir+"/hostile.yaml")
	g.push(merged, "topic")
	require.NotContains(t, g.plan(first, "token", 0, "warning: the plan was not posted"), "80000")
	require.Contains(t, g.plan(first, "job-token", 0, "updated"), "80000")

	// The merge stays pending while the machine cannot be reached.
	node := w.farm.Nodes()[0]
	node.Partition()
	await(t, "the merge", func(ctx context.Context) error { // Gitea checks for conflicts in the background.
		_, err := request(ctx, http.MethodPost, g.url+"/api/v1"+giteaRepo+"/pulls/1/merge", g.token, map[string]any{"Do": "fast-forward-only"})
		return err
	})
	g.awaitStatus(merged, "pending")
	node.Heal()
	g.awaitStatus(merged, "success")

	bad := w.repo.Write(gittest.Commit{Subject: "Tell @everyone <!channel>", Files: gittest.Files{clusterDir + "/cluster.yaml": w.files[clusterDir+"/cluster.yaml"].(string) + "  typo: true\n"}})
	g.push(bad, "main")
	require.Equal(t, "Failed: RevisionRefused; for the cause and the remedy, run 'ichor status'", g.awaitStatus(bad, "failure"))
	failed := fmt.Sprintf("prod: commit %.12s failed (RevisionRefused)", bad)
	receiver.await(failed)
	metrics, err := request(t.Context(), http.MethodGet, "http://"+listen+"/metrics", "", nil)
	require.NoError(t, err)
	require.Regexp(t, `ichor_deliveries_total{result="delivered",target="forge"} [1-9]`, string(metrics))

	// After a restart, the agent repairs a status that was left pending, repeats no message, and sends the recovery.
	a.stop(syscall.SIGTERM)
	g.call(http.MethodPost, giteaRepo+"/statuses/"+merged, map[string]any{"context": "ichor/prod", "state": "pending"}, nil)
	w.writeFile("forge-token", agentToken)
	b := w.startAgent("a", append(flags, "--forge-token-file", w.path("forge-token"), "--external-url", "https://ichor.example.com")...)
	g.awaitStatus(merged, "success")

	// A refused token is shown, and its replacement brings the missing status.
	w.writeFile("forge-token", "a-revoked-token")
	fixed := w.push()
	g.push(fixed, "main")
	await(t, "the refusal in the status", func(context.Context) error {
		if out := w.statusText().out; !strings.Contains(out, "(ForgeRefused)") {
			return fmt.Errorf("the status is %s", out)
		}
		return nil
	})
	w.writeFile("forge-token", agentToken)
	g.awaitStatus(fixed, "success")
	resolved := fmt.Sprintf("Resolved: prod: commit %.12s succeeded", fixed)
	all := receiver.await(resolved)
	require.Equal(t, "prod: the cluster has no backup (NoBackup)", all[1].Title)
	all = slices.Delete(all, 1, 2)
	var titles []string
	for _, one := range all {
		t.Logf("%s\n%s", one.Title, one.Message)
		titles = append(titles, one.Title)
	}
	require.Equal(t, []string{"Ichor test message", fmt.Sprintf("prod: commit %.12s succeeded", first), fmt.Sprintf("prod: commit %.12s succeeded", merged), failed, resolved}, titles)
	require.Contains(t, all[3].Message, "Tell ＠everyone ‹!channel›")
	require.Contains(t, all[3].Message, "typo")
	require.Equal(t, []int{2, 4}, []int{all[2].Priority, all[3].Priority})
	require.Equal(t, "https://ichor.example.com/clusters/prod", all[4].Click)
	require.Contains(t, g.call(http.MethodGet, giteaRepo+"/commits/"+fixed+"/status", nil, nil), "https://ichor.example.com/clusters/prod/history")
	require.NotEmpty(t, a.saying(0, "delivery dropped"), "the hung receiver is logged")
	for _, secret := range []string{agentToken, jobToken, topic} {
		require.NotContains(t, a.log.String()+b.log.String()+w.printed.String()+string(metrics), secret)
	}
}

// plan runs `ichor plan --comment` on the branch of pull request 1, and returns its only comment.
func (g *gitea) plan(base, tokenFile string, code int, report string) string {
	w := g.w
	w.t.Helper()
	checkout := w.t.TempDir()
	out, err := exec.Command("git", "-c", "http.extraHeader=Authorization: token "+g.token, "clone", "-q", "-b", "topic", w.git.URL, checkout).CombinedOutput()
	require.NoError(w.t, err, string(out))
	planned := w.ichorIn(checkout, "plan", "--base", base, "--age-identity", w.path("age.key"),
		"--comment", "--forge", "gitea", "--pull-request", "1", "--forge-token-file", w.path(tokenFile))
	require.Equal(w.t, code, planned.code, planned.out+planned.err)
	require.Contains(w.t, planned.err, report)
	var comments []struct{ Body string }
	g.call(http.MethodGet, giteaRepo+"/issues/1/comments", nil, &comments)
	require.Len(w.t, comments, 1)
	require.True(w.t, strings.HasPrefix(comments[0].Body, "<!-- ichor plan -->"))
	return comments[0].Body
}
