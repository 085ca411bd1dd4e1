package gitsource

import (
	"testing"

	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/git/gitlocation"
)

func TestTokenGetsTheUserThatItsHostExpects(t *testing.T) {
	for want, config := range map[string]Config{
		"x-access-token":             {URL: "https://github.com/a/b.git", Token: "ATATT-example"},
		"x-token-auth":               {URL: "https://bitbucket.org/a/b.git", Token: "ATCTT-example"},
		"x-bitbucket-api-token-auth": {URL: "https://bitbucket.org:443/a/b.git", Token: "ATATT-example"},
		"alice":                      {URL: "https://bitbucket.org/a/b.git", Token: "ATATT-example", Username: "alice"},
	} {
		location, err := gitlocation.Parse(config.URL)
		require.NoError(t, err)
		found, err := loadCredentials(config, location)
		require.NoError(t, err)
		require.Equal(t, &githttp.BasicAuth{Username: want, Password: config.Token}, found.http)
	}
}
