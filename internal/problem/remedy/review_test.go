package remedy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
)

func TestThroughReview(t *testing.T) {
	t.Parallel()
	const start, push = "git switch -c fix", "git push -u origin HEAD"
	for name, c := range map[string]struct {
		remedy Remedy
		want   []string
	}{
		"an edit":      {Do("look").Then(Edit("edit")).Then(Run("git push")), []string{"look", start, "edit", push, "merge the branch"}},
		"a revert":     {Run("git revert abc").Then(Run("git push")), []string{start, "git revert abc", push, "merge the branch"}},
		"an approval":  {Run("ichor approve w-1 --push").Then(Do("wait")), []string{start, "ichor approve w-1 --push", "merge the branch", "wait"}},
		"an operation": {Run("ichor node reboot w-1"), []string{"ichor node reboot w-1"}},
	} {
		got := xslices.Map(c.remedy.throughReview("fix").Steps, func(s Step) string {
			if s.Kind == KindCommand {
				return s.Line()
			}
			return s.Text
		})
		require.Equal(t, c.want, got, name)
	}
}
