package gitsource

import (
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
)

func TestCheckout_FollowsReferencesWhileItIsOpen(t *testing.T) {
	tier.Integration(t)
	for name, open := range map[string]func(string) (*Checkout, error){"git": openWithGit, "go-git": openWithGoGit} {
		t.Run(name, func(t *testing.T) {
			server, dir := gittest.New(t), t.TempDir()
			git := func(args ...string) {
				out, err := exec.Command("git", append([]string{"-C", dir}, args...)...).CombinedOutput()
				require.NoError(t, err, "%s", out)
			}
			server.Commit(gittest.Files{"same": "same", "a/file": "0"})
			git("clone", "file://"+server.Dir, ".")
			checkout, err := open(dir)
			require.NoError(t, err)
			first, err := checkout.Revision("HEAD")
			require.NoError(t, err)
			for n := range 3 {
				server.Commit(gittest.Files{"a/file": fmt.Sprint(n + 1)})
				git("-c", "fetch.unpackLimit=1", "pull", "--ff-only")
				git("pack-refs", "--all")
				for _, unknown := range []string{"missing", "a commit b", "HEAD\nHEAD", "HEAD:same", "missing@{upstream}"} {
					if _, err := checkout.Revision(unknown); name == "git" {
						require.Error(t, err, unknown)
					}
				}
				head, err := checkout.Revision("refs/remotes/origin/main")
				require.NoError(t, err)
				require.Equal(t, server.Tip("main"), head.Commit)
				changed, err := checkout.Changed(first, head)
				require.NoError(t, err)
				require.Equal(t, []string{"a/file"}, changed)
			}
		})
	}
}

func TestPrefetch_ChangesNoRead(t *testing.T) {
	tier.Integration(t)
	server, dir := gittest.New(t), t.TempDir()
	files := gittest.Files{"large": strings.Repeat("x", 2*keptBlobSize), "twin-1": "twin", "twin-2": "twin"}
	names := []string{"large", "twin-1", "missing", "twin-2"}
	for n := range 2 * requestBatch {
		name := fmt.Sprint("dir/", n)
		files[name] = strings.Repeat(name, 200)
		names = append(names, name)
	}
	server.Commit(files)
	require.NoError(t, exec.Command("git", "clone", server.Dir, dir).Run())
	checkout, err := openWithGit(dir)
	require.NoError(t, err)
	head, err := checkout.Revision("HEAD")
	require.NoError(t, err)

	head.Tree.(*treeFS).Prefetch(names)
	require.Len(t, checkout.store.git.blobs.blobs, 2*requestBatch+1)
	for name, want := range files {
		got, err := fs.ReadFile(head.Tree, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}
