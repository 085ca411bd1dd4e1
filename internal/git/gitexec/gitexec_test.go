package gitexec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func output(t *testing.T, options Options, args ...string) string {
	t.Helper()
	out, err := Command(t.Context(), options, args...).CombinedOutput()
	require.NoError(t, err, string(out))
	return strings.TrimSpace(string(out))
}

func newRepository(t *testing.T) string {
	t.Helper()
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	output(t, Options{Dir: dir}, "init", "--quiet")
	return dir
}

func TestCommand_IgnoresTheRepositoryOfAHook(t *testing.T) {
	own, other := newRepository(t), newRepository(t)
	t.Setenv("GIT_DIR", filepath.Join(other, ".git"))
	t.Setenv("GIT_WORK_TREE", other)
	t.Setenv("GIT_INDEX_FILE", filepath.Join(other, ".git", "index.lock"))
	for _, role := range []Role{Plumbing, User, Server} {
		got := output(t, Options{Role: role, Dir: own}, "rev-parse", "--show-toplevel", "--git-path", "index")
		require.Equal(t, filepath.ToSlash(own)+"\n.git/index", got, "role %d", role)
	}
}

func TestCommand_PassesConfigVariablesExceptToAServer(t *testing.T) {
	dir := newRepository(t)
	t.Setenv("GIT_CONFIG_COUNT", "1")
	t.Setenv("GIT_CONFIG_KEY_0", "ichor.test")
	t.Setenv("GIT_CONFIG_VALUE_0", "passed")
	for role, want := range map[Role]string{Plumbing: "passed", User: "passed", Server: "unset"} {
		require.Equal(t, want, output(t, Options{Role: role, Dir: dir}, "config", "--default=unset", "--get", "ichor.test"))
	}
}

func TestCommand_DisablesHooksOnlyForPlumbing(t *testing.T) {
	dir := newRepository(t)
	for role, want := range map[Role]string{Plumbing: os.DevNull, User: ".git/hooks", Server: ".git/hooks"} {
		require.Equal(t, want, output(t, Options{Role: role, Dir: dir}, "rev-parse", "--git-path", "hooks"))
	}
}
