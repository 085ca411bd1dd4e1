package forge

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestLocate(t *testing.T) {
	for config, want := range map[Config]string{
		{Kind: "github", Remote: "https://user:pw@github.com/infra/fleet.git"}:                   "https://api.github.com/repos/infra/fleet",
		{Kind: "github", Remote: "git@github.com:infra/fleet.git"}:                               "https://api.github.com/repos/infra/fleet",
		{Kind: "github", Remote: "ssh://git@git.example:2222/infra/fleet"}:                       "https://git.example/api/v3/repos/infra/fleet",
		{Kind: "github", URL: "https://api.github.com", Repo: "infra/fleet"}:                     "https://api.github.com/repos/infra/fleet",
		{Kind: "gitlab", Remote: "https://gitlab.com/a/b/fleet.git"}:                             "https://gitlab.com/api/v4/projects/a%2Fb%2Ffleet",
		{Kind: "gitlab", URL: "https://x.example/gl/api/v4", Remote: "https://x.example/gl/a/b"}: "https://x.example/gl/api/v4/projects/a%2Fb",
		{Kind: "forgejo", Remote: "http://x.example:3000/git/infra/fleet.git"}:                   "http://x.example:3000/git/api/v1/repos/infra/fleet",
		{Kind: "svn"}: "unknown --forge",
		{Kind: "gitea", Remote: "file:///srv/infra/fleet"}:             "set --forge-url",
		{Kind: "gitea", URL: "https://u:pw@x.example", Repo: "a/b"}:    "set --forge-url",
		{Kind: "gitea", URL: "https://x.example", Repo: "../admin"}:    "set --forge-repo",
		{Kind: "gitea", URL: "https://x.example", Repo: "a/b?private"}: "set --forge-repo",
	} {
		if got, err := config.locate(); err != nil {
			require.ErrorContains(t, err, want)
			require.NotContains(t, err.Error(), "pw")
		} else {
			require.Equal(t, want, got.api+got.repo)
		}
	}
}

func TestDetectJob(t *testing.T) {
	detect := func(env map[string]string) Job { return DetectJob(func(name string) string { return env[name] }) }
	actions := map[string]string{"GITHUB_ACTIONS": "true", "GITHUB_API_URL": "api", "GITHUB_SERVER_URL": "web", "GITHUB_REPOSITORY": "a/b", "GITHUB_REF": "refs/pull/5/merge"}
	require.Equal(t, Job{Config{Kind: "github", URL: "api", Repo: "a/b"}, 5}, detect(actions))
	actions["GITEA_ACTIONS"], actions["GITHUB_REF"] = "true", "refs/heads/7"
	require.Equal(t, Job{Config{Kind: "gitea", URL: "web", Repo: "a/b"}, 0}, detect(actions))
	require.Equal(t, Job{Config{Kind: "gitlab", URL: "api", Repo: "a/b"}, 5}, detect(map[string]string{"GITLAB_CI": "true",
		"CI_API_V4_URL": "api", "CI_PROJECT_PATH": "fork/b", "CI_MERGE_REQUEST_PROJECT_PATH": "a/b", "CI_MERGE_REQUEST_IID": "5"}))
	require.Zero(t, detect(nil))
}

func TestStatuses(t *testing.T) {
	results := []clusterstate.Result{clusterstate.ResultPending, clusterstate.ResultPending, clusterstate.ResultFailure, clusterstate.ResultSuperseded, clusterstate.ResultSuccess}
	for kind, states := range map[Kind][]string{
		GitHub: {"pending", "pending", "failure", "error", "success"},
		GitLab: {"pending", "pending", "failed", "canceled", "success"},
	} {
		m := newMock(t, kind)
		for n := range 120 {
			require.NoError(t, m.SetStatus(t.Context(), sha, fmt.Sprint("other/", n), Status{State: "success"}))
		}
		for n, result := range results {
			status := m.StatusOf(clusterstate.CommitOutcome{Result: result, Reason: "RolloutStopped", Message: "private"})
			require.NotContains(t, status.Description, "private")
			require.NoError(t, m.SetStatus(t.Context(), sha, "ichor/prod", status))
			shown, err := m.Statuses(t.Context(), sha)
			require.NoError(t, err)
			require.Len(t, shown, 121)
			require.Equal(t, Status{State: states[n], Description: status.Description}, shown["ichor/prod"], kind)
		}
	}
}

func TestSetStatus_StaysInOneGitLabPipeline(t *testing.T) {
	for branch, pipeline := range map[string]int{"": 2, "release": 1} {
		m := newMock(t, GitLab)
		m.branch, m.pipelines = branch, []string{"release", "main", "v1.0"}
		require.NoError(t, m.SetStatus(t.Context(), sha, "ichor/prod", Status{State: "pending"}))
		m.with(func() { m.pipelines = append(m.pipelines, "main", "release", "v1.1") })
		require.NoError(t, m.SetStatus(t.Context(), sha, "ichor/prod", Status{State: "success"}))
		require.Len(t, m.statuses, 1)
		require.Subset(t, m.statuses[0], object{"status": "success", "pipeline_id": pipeline})
	}
}

func TestComment_KeepsOneOfItsOwn(t *testing.T) {
	const marker = "<!-- plan -->"
	for _, c := range []struct {
		kind     Kind
		jobToken bool
	}{{GitHub, false}, {GitHub, true}, {GitLab, false}} {
		m := newMock(t, c.kind)
		m.with(func() {
			m.jobToken = c.jobToken
			for n := range 230 {
				other := object{"id": 99, "type": "User"}
				m.comments = append(m.comments, object{"id": n + 1, "body": marker + " copied", "user": other, "author": other})
			}
		})
		for _, step := range [][2]string{{"one", "created"}, {"one", "unchanged"}, {"two", "updated"}} {
			done, err := m.Comment(t.Context(), 5, marker, marker+step[0])
			require.NoError(t, err)
			require.Equal(t, step[1], done, c)
		}
		m.with(func() {
			require.Len(t, m.comments, 231)
			require.Equal(t, marker+"two", m.comments[230]["body"])
			require.Equal(t, 2, m.writes)
		})
	}
}

func TestErrors(t *testing.T) {
	date := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		code             int
		headers          map[string]string
		body, want       string
		after            time.Duration
		retry, forbidden bool
	}{
		"GitHub primary limit": {code: 403, after: 10 * time.Minute, retry: true, want: "rate limited",
			headers: map[string]string{"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": fmt.Sprint(date.Unix() + 600), "Date": date.Format(http.TimeFormat)}},
		"GitHub secondary limit": {code: 403, body: `{"message": "You have exceeded a secondary rate limit"}`, after: time.Minute, retry: true, want: "rate limited"},
		"GitLab limit":           {code: 429, headers: map[string]string{"Retry-After": "42"}, body: "Retry later", after: 42 * time.Second, retry: true, want: "429"},
		"endless limit":          {code: 429, headers: map[string]string{"Retry-After": "999999999"}, after: time.Hour, retry: true, want: "429"},
		"GitLab conflict":        {code: 409, retry: true, want: "409"},
		"GitLab field errors":    {code: 400, body: `{"message": {"name": ["is too long"]}}`, want: "400 Bad Request"},
		"outage":                 {code: 502, body: "<html>", retry: true, want: "502"},
		"login page":             {code: 200, body: "<html>", retry: true, want: "check --forge"},
		"read-only token":        {code: 403, headers: map[string]string{"X-RateLimit-Remaining": "4999"}, forbidden: true, want: "permissions"},
		"echoed token":           {code: 401, body: `{"message": "bad token ` + token + `"}`, want: "bad token (hidden)"},
		"moved":                  {code: 301, headers: map[string]string{"Location": "/elsewhere"}, want: "has moved"},
	} {
		m := newMock(t, GitHub)
		m.with(func() {
			m.fault = func(w http.ResponseWriter, _ *http.Request) {
				for key, value := range c.headers {
					w.Header().Set(key, value)
				}
				w.WriteHeader(c.code)
				fmt.Fprint(w, c.body)
			}
		})
		err := m.SetStatus(t.Context(), sha, "ichor/prod", Status{State: "success"})
		require.ErrorContains(t, err, c.want, name)
		after, retry := Retry(err)
		require.Equal(t, []any{c.after, c.retry, c.forbidden}, []any{after, retry, Forbidden(err)}, name)
	}
}

func TestErrors_OmitTheURL(t *testing.T) {
	m := newMock(t, GitHub)
	m.with(func() { m.fault = func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) } })
	err := m.Check(t.Context())
	require.ErrorContains(t, err, "cannot reach the forge")
	require.NotContains(t, err.Error(), m.url)
}

func TestList_IsBounded(t *testing.T) {
	m := newMock(t, GitLab)
	m.with(func() {
		m.fault = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Link", `<next>; rel="next"`)
			fmt.Fprint(w, "[]")
		}
	})
	_, err := m.Statuses(t.Context(), sha)
	require.ErrorContains(t, err, "more than 100 pages")
}
