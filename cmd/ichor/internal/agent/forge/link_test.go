package forge

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommitURL(t *testing.T) {
	for config, want := range map[Config]string{
		{Remote: "git@github.com:o/r.git"}:                                                     "https://github.com/o/r/commit/",
		{Remote: "ssh://git@ssh.github.com:443/o/r"}:                                           "https://github.com/o/r/commit/",
		{Remote: "git@github.com:o/r", URL: "https://api.github.com"}:                          "https://github.com/o/r/commit/",
		{Remote: "http://user:token@git.test:3000/gitea/o/r.git"}:                              "http://git.test:3000/gitea/o/r/commit/",
		{Remote: "https://gitlab.com/a/b/r.git"}:                                               "https://gitlab.com/a/b/r/-/commit/",
		{Remote: "git@bitbucket.org:o/r.git"}:                                                  "https://bitbucket.org/o/r/commits/",
		{Remote: "ssh://git@10.0.0.1:22/a/r", Kind: "gitlab", URL: "https://git.test/api/v4/"}: "https://git.test/a/r/-/commit/",
		{Remote: "git@git.test:o/r", URL: "https://user:token@git.test"}:                       "",
		{Remote: "file:///srv/fleet.git"}:                                                      "",
		{Remote: `C:\fleet`}:                                                                   "",
		{}:                                                                                     "",
	} {
		require.Equal(t, want, config.CommitURL(), config.Remote)
	}
}
