package watched

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRepositoryKey(t *testing.T) {
	key := repositoryKey("git@git.example.com:infra/fleet.git")
	require.Equal(t, key, repositoryKey("https://git.example.com/infra/fleet"))
	require.Equal(t, key, repositoryKey("ssh://deploy@git.example.com:2222/infra/fleet.git"))
	require.NotEqual(t, key, repositoryKey("git@git.example.com:infra/lab.git"))
	require.NotEqual(t, key, repositoryKey("git@other.example.com:infra/fleet.git"))
}
