package remedy

import (
	"os"
	"os/exec"
	"slices"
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
		got := xslices.Map(c.remedy.throughReview("fix", "").Steps, func(s Step) string {
			if s.Kind == KindCommand {
				return s.Line()
			}
			return s.Text
		})
		require.Equal(t, c.want, got, name)
	}
}

func TestThroughReview_StartsAtTheRemoteBranch(t *testing.T) {
	t.Parallel()
	renderer := Renderer{Runner: Agent, ReviewBranch: "fix", WatchedBranch: "prod", Commits: []string{"abc"}}
	choices := ChoicesOf(renderer.Complete([]Remedy{Revert, Correct, Edit("accept it")}))
	start := Part{"before a change in Git, start a branch", []string{"git fetch origin && git switch --no-track -c fix origin/prod"}}
	require.Equal(t, []Part{start}, choices.Before.Parts())
	require.Equal(t, []Part{{"revert the commit", []string{"git revert --no-edit -m 1 abc"}}}, choices.Remedies[0].Parts())
}

func TestThroughReview_KeepsTheCommitsOfAnEarlierAttempt(t *testing.T) {
	t.Parallel()
	start := startBranch("fix", "main").Parts()[0].Commands[0]
	script := exec.Command("sh", "-c", `
git init -q -b main remote && git -C remote commit -q --allow-empty -m first && git clone -q remote checkout && cd checkout || exit
`+start+`
git commit -q --allow-empty -m correction
`+start+`
git log -1 --format=%s fix`)
	script.Dir = t.TempDir()
	script.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com"}
	out, err := script.Output()
	require.NoError(t, err)
	require.Equal(t, "correction\n", string(out))
}

func TestThroughReview_StartsAtHeadUnlessAnAgentPulls(t *testing.T) {
	t.Parallel()
	for _, runner := range []Runner{LocalAgent, NoAgent} {
		renderer := Renderer{Runner: runner, ReviewBranch: "fix", WatchedBranch: "topic"}
		approve := renderer.Complete([]Remedy{Run("ichor approve w-1 --push")})[0]
		require.Equal(t, "git switch -c fix", approve.Steps[0].Line())
	}
}

func TestThroughReview_SwitchesOnlyAfterTheFetchInAnotherDirectory(t *testing.T) {
	t.Parallel()
	start := startBranch("fix", "main")
	for n, step := range start.Steps {
		start.Steps[n].Command = slices.Insert(step.Command, 1, "-C", "fleet")
	}
	require.Equal(t, []string{"git -C fleet fetch origin && git -C fleet switch --no-track -c fix origin/main"}, start.Parts()[0].Commands)
}
