package secretfile

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

var secret = Bytes([]byte("secret"))

func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=a", "-c", "user.email=a@example.com"}, args...)...)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_CONFIG_NOSYSTEM=1")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

// newRepository returns a checkout with one commit, and without .git/info.
func newRepository(t *testing.T, files map[string]string) string {
	if runtime.GOOS == "windows" {
		t.Skip("the names and links need a Unix file system")
	}
	dir := t.TempDir()
	git(t, dir, "init", "--template=")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "sub"), 0o755))
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	git(t, dir, "add", "-A")
	git(t, dir, "commit", "--allow-empty", "-m", "first")
	return dir
}

// committable returns what 'git add -A' would add.
func committable(t *testing.T, dir string) string { return git(t, dir, "add", "-A", "--dry-run") }

func TestWrite_ExcludesExactlyThatFile(t *testing.T) {
	dir := newRepository(t, nil)
	for _, name := range []string{"kubeconfig", "sub/a b ", "#a", "!a", "a*", "a?c", "[ab]", `a\b`, `a\`, "**", "schlüssel", "-x"} {
		require.NoError(t, Write(filepath.Join(dir, name), false, func(w io.Writer) error {
			require.Empty(t, committable(t, dir), "the temporary file")
			return secret(w)
		}), name)
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	}
	for _, name := range []string{"a", "abc", "sub/kubeconfig"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	}
	require.Equal(t, "add 'a'\nadd 'abc'\nadd 'sub/kubeconfig'\n", committable(t, dir))
}

func TestWrite_KeepsTheUsersRules(t *testing.T) {
	dir := newRepository(t, nil)
	exclude := filepath.Join(dir, ".git/info/exclude")
	require.NoError(t, os.Mkdir(filepath.Dir(exclude), 0o755))
	require.NoError(t, os.WriteFile(exclude, []byte("own"), 0o644))
	for range 2 {
		require.NoError(t, Write(filepath.Join(dir, "key"), true, secret))
	}
	text, err := os.ReadFile(exclude)
	require.NoError(t, err)
	require.Equal(t, "own\n.ichor-[0-9]*\n/key\n", string(text))
}

func TestWrite_FollowsLinksAndWorktrees(t *testing.T) {
	for _, withGit := range []bool{true, false} {
		dir, outside := newRepository(t, nil), t.TempDir()
		linked := filepath.Join(t.TempDir(), "linked")
		git(t, dir, "worktree", "add", linked)
		require.NoError(t, os.Symlink(filepath.Join(dir, "sub"), filepath.Join(outside, "link")))
		t.Run("write", func(t *testing.T) {
			if !withGit {
				t.Setenv("PATH", "")
			}
			t.Chdir(filepath.Join(outside, "link"))
			for _, name := range []string{"a", "../b", outside + "/link/c", outside + "/link/../d", linked + "/e", outside + "/f"} {
				require.NoError(t, Write(name, false, secret), name)
			}
		})
		require.FileExists(t, filepath.Join(dir, "d"))
		require.Empty(t, committable(t, dir))
		require.Empty(t, committable(t, linked))
	}
}

func TestWrite_RefusesWhatGitWouldCommit(t *testing.T) {
	dir := newRepository(t, map[string]string{"tracked": "old", ".gitignore": "!*.yaml\n"})
	for name, why := range map[string]string{"tracked": "Git tracks that file", "admin.yaml": "a rule with !", "a\nb": "line break"} {
		require.ErrorContains(t, Write(filepath.Join(dir, name), true, secret), why)
	}
	require.ErrorIs(t, Write(filepath.Join(dir, "tracked"), false, secret), os.ErrExist)
	require.Empty(t, committable(t, dir))
}

func TestPrint_ExcludesTheTargetOfARedirection(t *testing.T) {
	dir := newRepository(t, nil)
	t.Chdir(dir)
	out, err := os.Create("cp-1.yaml")
	require.NoError(t, err)
	defer out.Close()
	require.NoError(t, Print(out, secret))
	require.Empty(t, committable(t, dir))
	text, err := os.ReadFile("cp-1.yaml")
	require.NoError(t, err)
	require.Equal(t, "secret", string(text))
}
