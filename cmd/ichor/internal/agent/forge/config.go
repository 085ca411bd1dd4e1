// Package forge posts commit statuses and pull request comments to GitHub, GitLab, Gitea and Forgejo.
package forge

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Kind is the API that a forge speaks.
type Kind string

// The supported forges. Forgejo has Gitea's API.
const (
	GitHub Kind = "github"
	GitLab Kind = "gitlab"
	Gitea  Kind = "gitea"
)

// Config locates a repository on a forge.
type Config struct {
	// Kind is github, gitlab, gitea or forgejo.
	Kind string
	// URL is the address of the server or its API, and Repo is OWNER/NAME. Both default to what
	// Remote, a Git URL, implies.
	URL, Repo, Remote string
	// Branch is the branch whose commits get statuses, or "" for the default branch.
	Branch string
	// CAFile holds certificates to trust in addition to the system's.
	CAFile string
}

// location is a validated Config.
type location struct {
	kind Kind
	// api is the root of the API, and repo the repository's path below it.
	api, repo string
}

// locate validates the config. Its errors quote no URL, because one may contain credentials.
func (c Config) locate() (location, error) {
	kind, err := ParseKind(c.Kind)
	if err != nil {
		return location{}, err
	}
	origin, path := splitRemote(c.Remote)
	if kind != GitLab && strings.Count(path, "/") > 1 { // The server is installed in a subdirectory.
		parts := strings.Split(path, "/")
		origin, path = origin+"/"+strings.Join(parts[:len(parts)-2], "/"), strings.Join(parts[len(parts)-2:], "/")
	}
	server, err := ParseServer(cmp.Or(c.URL, origin))
	if err != nil {
		return location{}, err
	}
	if kind == GitLab && strings.HasPrefix(c.Remote, "http") {
		path = strings.TrimPrefix(path, strings.TrimPrefix(strings.TrimSuffix(server.Path, "/api/v4")+"/", "/"))
	}
	parts, err := ParseRepo(cmp.Or(c.Repo, path))
	if err != nil || len(parts) > 2 && kind != GitLab {
		return location{}, errRepoName
	}
	repo := "/repos/" + strings.Join(parts, "/")
	if kind == GitLab {
		repo = "/projects/" + strings.Join(parts, "%2F")
	}
	return location{kind, apiRoot(kind, server), repo}, nil
}

// ParseKind parses the name of a forge. Forgejo has the API of Gitea.
func ParseKind(name string) (Kind, error) {
	switch kind := Kind(name); kind {
	case GitHub, GitLab, Gitea:
		return kind, nil
	case "forgejo":
		return Gitea, nil
	}
	return "", fmt.Errorf("unknown --forge %q; use github, gitlab, gitea or forgejo", name)
}

// ParseServer parses the URL of a forge.
func ParseServer(text string) (*url.URL, error) {
	server, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || server.Host == "" || server.Scheme != "https" && server.Scheme != "http" || server.User != nil || server.RawQuery != "" {
		return nil, errors.New("cannot tell the forge's address; set --forge-url to its http(s) URL, without credentials")
	}
	return server, nil
}

var errRepoName = errors.New("cannot tell the repository's name on the forge; set --forge-repo to OWNER/NAME")

// ParseRepo returns the parts of OWNER/NAME. On GitLab, the owner can have several.
func ParseRepo(name string) ([]string, error) {
	parts := strings.Split(name, "/")
	if len(parts) < 2 || slices.ContainsFunc(parts, badSegment) {
		return nil, errRepoName
	}
	return parts, nil
}

var segment = regexp.MustCompile(`^[\w.+-]+$`)

func badSegment(s string) bool { return !segment.MatchString(s) || strings.Trim(s, ".") == "" }

func apiRoot(kind Kind, server *url.URL) string {
	switch {
	case kind == GitHub && (server.Host == "github.com" || server.Host == "ssh.github.com"):
		return "https://api.github.com"
	case kind == GitHub && strings.HasPrefix(server.Host, "api."):
		return server.String()
	case kind == GitHub && strings.HasSuffix(server.Host, ".ghe.com"):
		return "https://api." + server.Host
	}
	suffix := map[Kind]string{GitHub: "/api/v3", GitLab: "/api/v4", Gitea: "/api/v1"}[kind]
	return strings.TrimSuffix(server.String(), suffix) + suffix
}

var scpLike = regexp.MustCompile(`^(?:[^@/]+@)?([^:/]+):([^/].*)$`)

// splitRemote returns the web origin and the path of a Git URL, or empty strings for a local one.
func splitRemote(remote string) (origin, path string) {
	if m := scpLike.FindStringSubmatch(remote); m != nil {
		remote = "ssh://" + m[1] + "/" + m[2]
	}
	u, err := url.Parse(remote)
	if err != nil || u.Host == "" {
		return "", ""
	}
	origin = u.Scheme + "://" + u.Host
	if u.Scheme == "ssh" {
		origin = "https://" + strings.TrimSuffix(u.Host, ":"+u.Port())
	}
	return origin, strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git")
}

// Job is what the environment of a CI job says about its forge. It is empty outside CI.
type Job struct {
	Config
	// PullRequest is 0 if the job does not run for one.
	PullRequest int
}

// DetectJob reads the variables of GitHub Actions, Gitea and Forgejo Actions, and GitLab CI.
func DetectJob(getenv func(string) string) Job {
	var job Job
	var number string
	if rest, is := strings.CutPrefix(getenv("GITHUB_REF"), "refs/pull/"); is {
		number, _, _ = strings.Cut(rest, "/")
	}
	switch {
	case getenv("GITEA_ACTIONS") == "true" || getenv("FORGEJO_ACTIONS") == "true": // They set GITHUB_ACTIONS too.
		job.Config = Config{Kind: string(Gitea), URL: getenv("GITHUB_SERVER_URL"), Repo: getenv("GITHUB_REPOSITORY")}
	case getenv("GITHUB_ACTIONS") == "true":
		job.Config = Config{Kind: string(GitHub), URL: getenv("GITHUB_API_URL"), Repo: getenv("GITHUB_REPOSITORY")}
	case getenv("GITLAB_CI") == "true":
		job.Config = Config{Kind: string(GitLab), URL: getenv("CI_API_V4_URL"), Repo: cmp.Or(getenv("CI_MERGE_REQUEST_PROJECT_PATH"), getenv("CI_PROJECT_PATH"))}
		number = getenv("CI_MERGE_REQUEST_IID")
	}
	job.PullRequest, _ = strconv.Atoi(number)
	return job
}

// TokenVariable returns the environment variable that holds the token in a CI job.
func (c *Client) TokenVariable() string {
	return strings.ToUpper(string(c.kind)) + "_TOKEN"
}
