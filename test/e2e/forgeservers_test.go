package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/keptport"
	"ichor.maesh.dev/test/support/tier"
)

// startServer runs a program until the test ends, and waits for its health URL.
func (w *world) startServer(health, program string, args ...string) {
	w.t.Helper()
	cmd, log := exec.Command(program, args...), &transcript{}
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = w.dir, w.environment(), log, log
	require.NoError(w.t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	w.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-exited
	})
	await(w.t, program, func(ctx context.Context) error {
		select {
		case <-exited:
			require.Fail(w.t, program+" exited", log.String())
		default:
		}
		_, err := request(ctx, http.MethodGet, health, "", nil)
		return err
	})
}

func request(ctx context.Context, method, url, token string, in any) ([]byte, error) {
	var body []byte
	if in != nil {
		body, _ = json.Marshal(in)
	}
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "token "+token)
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, body)
	}
	return body, err
}

// gitea is a Gitea server with the private repository ops/fleet.
type gitea struct {
	w *world
	// token has every scope.
	url, token string
}

const giteaRepo = "/repos/ops/fleet"

func (w *world) startGitea() *gitea {
	tier.Need(w.t, "gitea")
	address := keptport.Reserve(w.t)
	host, port, _ := strings.Cut(address, ":")
	g := &gitea{w: w, url: "http://" + address}
	w.writeFile("gitea.ini", fmt.Sprintf(`WORK_PATH = %s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = %s
HTTP_PORT = %s
ROOT_URL = %s/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 60000
[security]
INSTALL_LOCK = true
[cron]
ENABLED = false
[cron.update_checker]
ENABLED = false
[indexer]
ISSUE_INDEXER_TYPE = db
[queue]
TYPE = channel
[oauth2]
ENABLED = false
[log]
LEVEL = warn
`, w.path("gitea"), host, port, g.url))
	require.NoError(w.t, os.MkdirAll(w.path("gitea"), 0o700))
	w.startServer(g.url+"/api/healthz", "gitea", "--config", w.path("gitea.ini"), "web")
	g.admin("create", "--username", "ops", "--email", "ops@example.com", "--random-password", "--must-change-password=false")
	g.token = g.newToken("all")
	g.call(http.MethodPost, "/user/repos", map[string]any{"name": "fleet", "private": true, "default_branch": "main"}, nil)
	return g
}

func (g *gitea) admin(args ...string) string {
	cmd := exec.Command("gitea", append([]string{"--config", g.w.path("gitea.ini"), "admin", "user"}, args...)...)
	cmd.Env = g.w.environment()
	out, err := cmd.CombinedOutput()
	require.NoError(g.w.t, err, string(out))
	return string(out)
}

// giteaToken finds a token by its form, because Gitea's log lines can come before or after it.
var giteaToken = regexp.MustCompile(`(?m)^[0-9a-f]{40}$`)

func (g *gitea) newToken(scopes string) string {
	out := g.admin("generate-access-token", "--username", "ops", "--token-name", scopes, "--scopes", scopes, "--raw")
	token := giteaToken.FindString(out)
	require.NotEmpty(g.w.t, token, out)
	return token
}

func (g *gitea) call(method, path string, in, out any) string {
	g.w.t.Helper()
	body, err := request(g.w.t.Context(), method, g.url+"/api/v1"+path, g.token, in)
	require.NoError(g.w.t, err)
	if out != nil {
		require.NoError(g.w.t, json.Unmarshal(body, out))
	}
	return string(body)
}

// push sets a branch to a commit of the world's repository.
func (g *gitea) push(commit, branch string) {
	g.w.repo.Git("-c", "http.extraHeader=Authorization: token "+g.token, "push", "-q", g.url+"/ops/fleet.git", commit+":refs/heads/"+branch)
}

// awaitStatus waits for a commit's status, and returns its description.
func (g *gitea) awaitStatus(commit, state string) string {
	g.w.t.Helper()
	var combined struct {
		Statuses []struct{ Context, Status, Description string }
	}
	await(g.w.t, "the status "+state, func(context.Context) error {
		body := g.call(http.MethodGet, giteaRepo+"/commits/"+commit+"/status", nil, &combined)
		if len(combined.Statuses) != 1 || combined.Statuses[0].Context != "ichor/prod" || combined.Statuses[0].Status != state {
			return fmt.Errorf("Gitea shows %s", body)
		}
		return nil
	})
	return combined.Statuses[0].Description
}

// ntfy is a topic on an ntfy server.
type ntfy struct {
	w *world
	// topic is its address and name.
	topic string
}

type notification struct {
	Title, Message, Click string
	Priority              int
}

func (w *world) startNtfy(topic string) *ntfy {
	tier.Need(w.t, "ntfy")
	address := keptport.Reserve(w.t)
	w.writeFile("ntfy.yaml", "listen-http: "+address+"\nvisitor-request-limit-burst: 1000000\n")
	w.startServer("http://"+address+"/v1/health", "ntfy", "serve", "--config", w.path("ntfy.yaml"))
	return &ntfy{w, address + "/" + topic}
}

// await waits for a message with a title, and returns all messages so far.
func (n *ntfy) await(title string) (all []notification) {
	n.w.t.Helper()
	await(n.w.t, "the notification "+title, func(ctx context.Context) error {
		body, err := request(ctx, http.MethodGet, "http://"+n.topic+"/json?poll=1", "", nil)
		require.NoError(n.w.t, err)
		all, err = nil, fmt.Errorf("ntfy has %s", body)
		for line := range bytes.Lines(body) {
			var one notification
			require.NoError(n.w.t, json.Unmarshal(line, &one))
			if all = append(all, one); one.Title == title {
				err = nil
			}
		}
		return err
	})
	return all
}
