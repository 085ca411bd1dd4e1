package importer

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGitPrivate(t *testing.T) {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	dir := t.TempDir()
	for name, text := range map[string]string{
		".gitignore": "*.env\n", ".gitattributes": "crypt filter=git-crypt\nbox filter=strongbox\nlarge filter=lfs\n",
		"-ignored.env": "", "tracked.env": "", "crypt": "", "box": "", "large": "", "plain": "",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	require.NoError(t, os.Symlink("crypt", filepath.Join(dir, "link")))
	private := GitPrivate(t.Context())
	reason, err := private(filepath.Join(dir, "crypt"))
	require.NoError(t, err)
	require.Empty(t, reason, "outside a repository")

	require.NoError(t, exec.CommandContext(t.Context(), "git", "-C", dir, "init").Run())
	require.NoError(t, exec.CommandContext(t.Context(), "git", "-C", dir, "add", "--force", "tracked.env").Run())
	for name, want := range map[string]string{
		"-ignored.env": "ignores", "crypt": "git-crypt", "link": "git-crypt", "box": "strongbox", "tracked.env": "^$", "large": "^$", "plain": "^$",
	} {
		reason, err := private(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Regexp(t, want, reason, name)
	}

	// With GIT_DIR, Git would take the file's directory for the top, and miss the rules above it.
	require.NoError(t, os.Mkdir(filepath.Join(dir, "talos"), 0o700))
	t.Setenv("GIT_DIR", filepath.Join(dir, ".git"))
	for name, want := range map[string]string{"private.env": "ignores", "crypt": "git-crypt"} {
		reason, err := private(filepath.Join(dir, "talos", name))
		require.NoError(t, err)
		require.Contains(t, reason, want, name)
	}

	t.Setenv("PATH", "")
	_, err = private(filepath.Join(dir, "plain"))
	require.ErrorContains(t, err, "cannot ask Git")
}
