package forge

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var apiParts = regexp.MustCompile(`^(https?://)(?:api\.|ssh\.)?(.*?)(?:/api/v\d)?/*$`)

// CommitURL returns the address of a commit's page without the hash, or "" if the repository is
// not on a server. Only Remote is required, and its credentials are dropped.
func (c Config) CommitURL() string {
	origin, path := splitRemote(c.Remote)
	if !strings.HasPrefix(c.Remote, "http") { // An SSH host need not serve the pages.
		origin, path = apiParts.ReplaceAllString(cmp.Or(c.URL, origin), "$1$2"), cmp.Or(c.Repo, path)
	}
	switch {
	case !strings.HasPrefix(origin, "http") || strings.Contains(origin, "@") || slices.ContainsFunc(strings.Split(path, "/"), badSegment):
		return ""
	case Kind(c.Kind) == GitLab || c.Kind == "" && strings.Contains(origin, "gitlab"):
		return origin + "/" + path + "/-/commit/"
	case origin == "https://bitbucket.org":
		return origin + "/" + path + "/commits/"
	}
	return origin + "/" + path + "/commit/"
}
