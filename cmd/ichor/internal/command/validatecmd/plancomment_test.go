package validatecmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/test/support/tier"
)

func TestPlanComment_InGitHubActions(t *testing.T) {
	for name, c := range map[string]struct {
		ref, token string
		// answers are the status codes for the attempts to create the comment.
		answers []int
		want    string
	}{
		"retried":       {"refs/pull/5/merge", "job-token", []int{502, 201}, "comment on pull request 5: created"},
		"fork":          {"refs/pull/5/merge", "job-token", []int{403}, "warning: the plan was not posted: the forge answered 403"},
		"expired token": {"refs/pull/5/merge", "job-token", []int{401}, "cannot comment on pull request 5: the forge answered 401"},
		"no token":      {"refs/pull/5/merge", "", nil, "warning: the plan was not posted: GITHUB_TOKEN is not set"},
		"push":          {"refs/heads/main", "job-token", nil, "warning: the plan was not posted: this job does not run for a pull request"},
	} {
		t.Run(name, func(t *testing.T) {
			var posts atomic.Int32
			mux := http.NewServeMux()
			mux.HandleFunc("GET /api/v3/user", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
			mux.HandleFunc("/api/v3/repos/infra/fleet/issues/5/comments", func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost && r.Header.Get("Authorization") == "Bearer job-token" {
					w.WriteHeader(c.answers[posts.Add(1)-1])
				}
				fmt.Fprint(w, "[]")
			})
			server := httptest.NewServer(mux)
			defer server.Close()
			env := map[string]string{"GITHUB_ACTIONS": "true", "GITHUB_API_URL": server.URL + "/api/v3", "GITHUB_REPOSITORY": "infra/fleet",
				"GITHUB_REF": c.ref, "GITHUB_TOKEN": c.token}
			var printed bytes.Buffer
			a := &cli.App{Terminal: &cli.Terminal{Err: &printed}, Clock: clock.RealClock{}, Getenv: func(name string) string { return env[name] }}
			comment, err := commenter(a, &commentFlags{enabled: true}, t.TempDir(), scrub.New())
			require.NoError(t, err)
			if err := comment(t.Context(), &plan.Report{}); err != nil {
				fmt.Fprint(&printed, err)
			}
			require.Contains(t, printed.String(), c.want)
			require.EqualValues(t, len(c.answers), posts.Load())
		})
	}
}

func TestPlanComment_KeepsThePlanOfAnotherCluster(t *testing.T) {
	tier.Integration(t)
	var written []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			var sent struct{ Body string }
			_ = json.NewDecoder(r.Body).Decode(&sent)
			marker, _, _ := strings.Cut(sent.Body, "\n")
			written = append(written, r.Method+" "+marker)
		}
		if strings.HasSuffix(r.URL.Path, "/user") {
			fmt.Fprint(w, `{"id": 1, "login": "ci"}`)
			return
		}
		fmt.Fprint(w, `[{"id": 7, "user": {"id": 1, "login": "ci"}, "body": "<!-- ichor plan for prod -->"}]`)
	}))
	defer server.Close()
	env := map[string]string{"GITHUB_ACTIONS": "true", "GITHUB_API_URL": server.URL + "/api/v3", "GITHUB_REPOSITORY": "infra/fleet",
		"GITHUB_REF": "refs/pull/5/merge", "GITHUB_TOKEN": "job-token"}
	a := &cli.App{Terminal: &cli.Terminal{Err: &bytes.Buffer{}}, Clock: clock.RealClock{}, Getenv: func(name string) string { return env[name] }}
	for _, cluster := range []string{"staging", "prod"} {
		comment, err := commenter(a, &commentFlags{enabled: true, cluster: cluster}, t.TempDir(), scrub.New())
		require.NoError(t, err)
		require.NoError(t, comment(t.Context(), &plan.Report{}))
	}
	require.Equal(t, []string{"POST <!-- ichor plan for staging -->", "PATCH <!-- ichor plan for prod -->"}, written)
}
