package remedy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChoicesOf(t *testing.T) {
	t.Parallel()
	const revert = "revert the commit with 'git revert --no-edit -m 1 abc'"
	hold := []Remedy{Revert, Correct, Edit("accept it"), Do("start it")}
	for name, c := range map[string]struct {
		renderer Renderer
		remedies []Remedy
		want     string
	}{
		"an agent": {Renderer{Runner: Agent}, hold,
			revert + ", or correct the change in the cluster's files, or accept it, or start it; after a change in Git, commit any edit, and push that with 'git push'"},
		"no agent": {Renderer{Runner: NoAgent, Cluster: "prod"}, hold,
			revert + ", or correct the change in the cluster's files, or accept it, or start it; after a change in Git, commit any edit, and apply that with 'ichor apply prod'"},
		"a protected branch": {Renderer{Runner: Agent, ReviewBranch: "fix"}, hold,
			"before a change in Git, start a branch with 'git switch -c fix'; then " + revert + ", or correct the change in the cluster's files, or accept it, or start it; " +
				"after a change in Git, commit any edit, and push that with 'git push -u origin HEAD', then merge the branch"},
		"an agent that watches the checkout": {Renderer{Runner: LocalAgent}, hold, revert + ", or correct the change in the cluster's files, or accept it, or start it"},
		"one edit": {Renderer{Runner: Agent}, hold[:2],
			revert + ", then run 'git push'; or correct the change in the cluster's files, then commit, and push that with 'git push'"},
		"an edit with a later step": {Renderer{Runner: Agent}, []Remedy{Edit("a"), Edit("b"), Edit("c").Then(Do("reboot"))},
			"a, or b, or c, then commit, and push that with 'git push', then reboot; after a change in Git, commit any edit, and push that with 'git push'"},
	} {
		c.renderer.Commits = []string{"abc"}
		require.Equal(t, c.want, ChoicesOf(c.renderer.Complete(c.remedies)).Sentence(), name)
	}
}
