package change

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
)

func TestFetchHint_MakesBaseReadable(t *testing.T) {
	tier.Integration(t)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	r := gittest.New(t)
	first := r.Commit(gittest.Files{"a": "1"})
	tip := r.Commit(gittest.Files{"a": "2"})
	r.Write(gittest.Commit{Branch: "topic", Parents: []string{first}, Files: gittest.Files{"b": "1"}})
	for _, test := range [][2]string{
		{"--depth=1", "origin/main"}, {"--depth=1", "main"}, {"--depth=1", "origin/main~1"}, {"--depth=1", "HEAD~1"}, {"--depth=1", "origin/HEAD"},
		{"--depth=1", tip}, {"--depth=1", tip[:10]}, {"--depth=1 --origin=upstream", "upstream/main"}, {"--single-branch", "origin/main"},
	} {
		dir := t.TempDir()
		after := func(script string) (*Base, error) {
			command := exec.Command("sh", "-c", script)
			command.Dir = dir
			output, err := command.CombinedOutput()
			require.NoError(t, err, "%s: %s", script, output)
			repo, err := OpenRepository(dir)
			require.NoError(t, err)
			defer func() { _ = repo.Close() }()
			return findBase(test[1], repo, nil)
		}
		_, err := after("git clone --branch=topic " + test[0] + " " + r.URL() + " .")
		var failed *failure.Error
		require.ErrorAs(t, err, &failed, test)
		base, err := after(strings.Split(failed.Hint, "`")[1])
		require.NoError(t, err, failed.Hint)
		require.Equal(t, first, base.Fork.Commit)
	}
}
