package locate

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/git/gitexec"
)

var contents = map[string]string{
	"cluster.yaml": "kind: TalosCluster\n",
	"policy.yaml":  "apiVersion: ichor.maesh.dev/v1alpha1\nkind: Policy\n",
}

func write(t *testing.T, root, names string) {
	t.Helper()
	for name := range strings.FieldsSeq(names) {
		file := filepath.Join(root, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(cmp.Or(contents[filepath.Base(name)], "kind: Other\n")), 0o600))
	}
}

func git(t *testing.T, dir string, args ...string) {
	t.Helper()
	out, err := gitexec.Command(t.Context(), gitexec.Options{Dir: dir}, args...).CombinedOutput()
	require.NoError(t, err, string(out))
}

func TestFind(t *testing.T) {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	const saved, lab = "(saved)", "clusters/lab/cluster.yaml"
	// The paths start at a root, which is a checkout if it has committed files.
	for name, c := range map[string]struct {
		committed, untracked, deleted string
		isHome                        bool
		from, want                    string
	}{
		"plain directory":                   {untracked: lab, want: "."},
		"plain directory with a deep fleet": {untracked: "infra/talos/" + lab, want: "."},
		"plain directory without a fleet":   {untracked: "app.yaml", want: saved},
		"parent of a checkout":              {untracked: "fleet/.git/HEAD fleet/" + lab, want: saved},
		"hidden copy":                       {untracked: ".cache/" + lab, want: saved},

		"top of a checkout":        {committed: lab, want: "."},
		"beside the clusters":      {committed: "docs/notes.txt " + lab, from: "docs", want: "."},
		"below a cluster":          {committed: "clusters/lab/patches/a.yaml " + lab, from: "clusters/lab/patches", want: "clusters/lab"},
		"one of two fleets":        {committed: "a/" + lab + " b/" + lab, from: "b", want: "b"},
		"uncommitted fleet":        {committed: "notes.txt", untracked: "talos/" + lab, want: "."},
		"deleted fleet":            {committed: "notes.txt " + lab, deleted: lab, want: "."},
		"only policies":            {committed: "policies/policy.yaml", want: "."},
		"only the team's file":     {committed: ".ichorteam", want: "."},
		"unrelated checkout":       {committed: "deploy/app.yaml", from: "deploy", want: saved},
		"checkout around checkout": {committed: "notes.txt", untracked: "fleet/.git/HEAD fleet/" + lab, want: saved},

		"home with a copy":             {isHome: true, untracked: "cluster.yaml Downloads/fleet/" + lab, want: saved},
		"home in which init ran":       {isHome: true, untracked: lab, want: "."},
		"dotfiles":                     {isHome: true, committed: ".bashrc", untracked: "fleet/" + lab, want: saved},
		"directory in dotfiles":        {isHome: true, committed: ".bashrc", untracked: "a/b/c a/fleet/" + lab, from: "a/b", want: saved},
		"plain fleet in dotfiles":      {isHome: true, committed: ".bashrc", untracked: "fleet/" + lab, from: "fleet", want: "fleet"},
		"dotfiles that track a fleet":  {isHome: true, committed: ".bashrc .ichorteam talos/" + lab, want: "talos"},
		"checkout as a CI job's home":  {isHome: true, committed: "policies/policy.yaml " + lab, want: "."},
		"directory in a CI job's home": {isHome: true, committed: "docs/notes.txt " + lab, from: "docs", want: "."},
	} {
		t.Run(name, func(t *testing.T) {
			root, err := filepath.EvalSymlinks(t.TempDir())
			require.NoError(t, err)
			if c.committed != "" {
				write(t, root, c.committed)
				git(t, root, "init", "--quiet")
				git(t, root, "add", ".")
				git(t, root, "-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "--quiet", "--message=first")
			}
			write(t, root, c.untracked)
			if c.deleted != "" {
				require.NoError(t, os.Remove(filepath.Join(root, c.deleted)))
			}
			search := Search{Dir: filepath.Join(root, c.from), Home: t.TempDir(), Saved: t.TempDir()}
			if c.isHome {
				search.Home = root
			}
			if c.want != saved {
				require.Equal(t, Fleet{Dir: filepath.Join(root, c.want), Source: Here}, search.Find())
				return
			}
			require.Equal(t, Fleet{Dir: search.Saved, Source: Saved}, search.Find())
			search.Saved = filepath.Join(search.Saved, "deleted")
			require.Zero(t, search.Find())
		})
	}
}

func TestFind_ChangeThatDeletesTheFleet(t *testing.T) {
	dir := t.TempDir()
	git(t, dir, "init", "--quiet")
	base := fstest.MapFS{"cluster.yaml": {Data: []byte(contents["cluster.yaml"])}}
	search := Search{Dir: dir, Base: func(*gitsource.Checkout) fs.FS { return base }}
	require.Equal(t, Fleet{Dir: dir, Source: Here}, search.Find())
}

func TestWalk_EndsAtItsLimit(t *testing.T) {
	tree := fstest.MapFS{"a": {}, "b": {}, "cluster.yaml": {Data: []byte(contents["cluster.yaml"])}}
	require.Equal(t, cluster, walk{tree: tree, limit: 4}.best("."))
	require.Equal(t, nothing, walk{tree: tree, limit: 3}.best("."))
}
