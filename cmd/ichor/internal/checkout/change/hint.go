package change

import (
	"fmt"
	"regexp"
	"strings"

	"ichor.maesh.dev/gitsource"
)

// fetchHint returns the command that fetches the missing base.
func (c candidate) fetchHint(checkout *gitsource.Checkout) string {
	shallow, deepen := checkout.Shallow(), ""
	if shallow {
		deepen = "--unshallow "
	}
	switch {
	case c.branch != "":
		return fmt.Sprintf("run `git fetch %sorigin +refs/heads/%s:refs/remotes/origin/%s`%s", deepen, c.branch, c.branch, fetchDepthHint(shallow))
	case c.pushed:
		return "run `git fetch --depth=1 origin " + c.revision + "`; if the server no longer has it (after a force " +
			"push), set --base"
	case shallow:
		return "run `git fetch --unshallow " + fetchArguments(checkout, c.revision) + "`" + fetchDepthHint(shallow)
	}
	return "run `git fetch " + fetchArguments(checkout, c.revision) + "`, and check the name"
}

func fetchDepthHint(shallow bool) string {
	if !shallow {
		return ""
	}
	return ", or have CI check out the whole history (fetch-depth: 0 on GitHub and Gitea, GIT_DEPTH: 0 on GitLab)"
}

var commitName = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// abbreviated matches what cannot be fetched by name.
var abbreviated = regexp.MustCompile(`^([0-9a-f]{7,}|[A-Z_]*HEAD|@|.*@\{.*|)$`)

// fetchArguments returns the remote and refspec that make a revision available. A shallow clone
// tracks one branch, so others must be named.
func fetchArguments(checkout *gitsource.Checkout, revision string) string {
	name := revision[:strings.IndexAny(revision+"~", "~^")]
	if remote, branch, found := strings.Cut(strings.TrimPrefix(name, "refs/remotes/"), "/"); found {
		if _, err := checkout.RemoteURL(remote); err == nil {
			if branch == "HEAD" {
				return fmt.Sprintf("%s +HEAD:refs/remotes/%[1]s/HEAD", remote)
			}
			return fmt.Sprintf("%s +refs/heads/%s:refs/remotes/%[1]s/%[2]s", remote, branch)
		}
	}
	switch _, err := checkout.Revision(name); {
	case commitName.MatchString(name):
		return "origin " + name
	case err == nil, abbreviated.MatchString(name):
		return "origin '+refs/heads/*:refs/remotes/origin/*'"
	}
	return fmt.Sprintf("origin %s:%[1]s", name)
}
