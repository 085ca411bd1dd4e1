package gitsource

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

func TestCheckout_Layouts(t *testing.T) {
	tier.Integration(t)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	const maintain = "maintenance run --task=loose-objects"
	for name, test := range map[string]struct {
		init, clone string
		then        []string
	}{
		"sparse index":        {then: []string{"sparse-checkout set --sparse-index other"}},
		"split index":         {then: []string{"update-index --split-index"}},
		"pull request branch": {then: []string{"config branch.main.merge refs/pull/1/head"}},
		"rebase merges":       {then: []string{"config branch.main.rebase merges"}},
		"negative refspec":    {then: []string{"config --add remote.origin.fetch ^refs/heads/wip"}},
		"maintained":          {then: []string{maintain, maintain}},
		"replaced commit":     {then: []string{"replace --graft HEAD"}},
		"reference":           {clone: "--reference=origin"},
		"blobless":            {clone: "--filter=blob:none"},
		"treeless":            {clone: "--filter=tree:0"},
		"reftable":            {clone: "--ref-format=reftable"},
		"SHA-256":             {init: "--object-format=sha256", clone: "--filter=blob:none"},
		"without git":         {},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "reftable" && exec.Command("git", "init", test.clone, t.TempDir()).Run() != nil {
				t.Skip("needs Git 2.45")
			}
			root := t.TempDir()
			origin, work := filepath.Join(root, "origin"), filepath.Join(root, "work")
			git := func(dir string, commands ...string) {
				for _, command := range commands {
					gitIn(t, dir, strings.Fields(command)...)
				}
			}
			git(root, "init -b main origin "+test.init)
			require.NoError(t, os.Mkdir(filepath.Join(origin, "d"), 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(origin, ".gitignore"), []byte("*.key\n"), 0o600))
			for _, content := range []string{"old", "new"} {
				require.NoError(t, os.WriteFile(filepath.Join(origin, "d/a.key"), []byte(content), 0o600))
				git(origin, "add -f .", "commit -m "+content)
			}
			git(origin, "config uploadpack.allowFilter true")
			git(root, "clone -c user.name=Ada -c user.email=ada@example.com "+test.clone+" file://"+origin+" work")
			git(origin, "commit --allow-empty -m unfetched")
			git(work, "commit --allow-empty -m local")
			git(work, test.then...)
			if name == "without git" {
				t.Setenv("PATH", root)
			}

			c, err := OpenCheckout(work)
			require.NoError(t, err)
			head, err := c.Revision("HEAD")
			require.NoError(t, err)
			require.Len(t, slices.Collect(c.Ancestors(head)), 2)
			old, err := c.Revision("origin/main~1")
			require.NoError(t, err)
			base, err := c.Parted(head, old)
			require.NoError(t, err)
			if strings.Contains(test.clone, "filter") {
				_, err = fs.ReadFile(base.Tree, "d/a.key")
				require.Error(t, err, "nothing is fetched by default")
				c.AllowFetch()
			}
			data, err := fs.ReadFile(base.Tree, "d/a.key")
			require.NoError(t, err)
			require.Equal(t, "old", string(data))
			ignored, err := c.LeftOut([]string{"d/a.key", "b.key"})
			require.NoError(t, err)
			require.Equal(t, map[string]bool{"b.key": true}, ignored)
			url, err := c.RemoteURL("")
			require.NoError(t, err)
			require.Equal(t, "file://"+origin, url)
			require.Equal(t, "Ada", c.Author(t.Context()).Name)

			remote, err := c.Remote(t.Context(), RemoteOptions{})
			if want := map[string]string{"SHA-256": "only SHA-1", "without git": "is not installed"}[name]; want != "" {
				require.ErrorContains(t, err, want)
				return
			}
			require.NoError(t, err)
			_, err = remote.Add(t.Context(), "ops", "main", Addition{Files: map[string][]byte{"d/op.yaml": []byte("op")}, Message: "op"})
			require.NoError(t, err)
			git(origin, "cat-file -e ops:d/op.yaml", "cat-file -e ops:d/a.key", "fsck --strict")
		})
	}
}

func FuzzShortenNames(f *testing.F) {
	f.Add([]byte("100644 a\x00" + strings.Repeat("h", 32)))
	f.Add([]byte("tree " + strings.Repeat("ab", 32) + "\nauthor a\n\nsubject"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := newCatFile(gitCommand{})
		require.Equal(t, string(data), string(c.shortenNames(plumbing.BlobObject, data)))
		require.LessOrEqual(t, len(c.shortenNames(plumbing.TreeObject, data)), len(data))
		require.LessOrEqual(t, len(c.shortenNames(plumbing.CommitObject, data)), len(data))
		for short, long := range c.long {
			require.Equal(t, short.String(), long[:40])
		}
	})
}
