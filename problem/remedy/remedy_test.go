package remedy

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestComplete(t *testing.T) {
	goBack := Revert.Then(Run("ichor node upgrade MACHINE --allow-downgrade"))
	const revert, downgrade = "git revert --no-edit -m 1 abc", "ichor node upgrade w-1 --allow-downgrade --cluster prod"
	for runner, want := range map[Runner][]string{
		Agent:      {revert, "git push", downgrade},
		LocalAgent: {revert, downgrade},
		NoAgent:    {revert, "ichor apply prod", downgrade + " --follow"},
	} {
		complete := Renderer{Cluster: "prod", Machine: "w-1", Commits: []string{"abc"}, Runner: runner}.Complete([]Remedy{goBack})
		require.Equal(t, []Part{{"revert the commit", want}}, complete[0].Parts())
	}
	require.True(t, goBack.Needs(Machine), "completing a shared remedy must not change it")
}

func TestComplete_GuessesNoCommit(t *testing.T) {
	complete := Renderer{Cluster: "prod", Runner: NoAgent}.Complete([]Remedy{Revert})
	require.Equal(t, Step{Kind: KindEdit, Text: "revert the commit"}, complete[0].Steps[0])
	require.Equal(t, "ichor apply prod", complete[0].Steps[1].Line())
}

func TestText(t *testing.T) {
	gone := Run("ichor node remove %s --gone", "w-1").When("if it is lost")
	gone.Awaits = "etcd is healthy"
	require.Equal(t, "start it, or pause it; if it is lost, run 'ichor node remove w-1 --gone --cluster prod' (once etcd is healthy)",
		Renderer{Cluster: "prod"}.Text(Do("start it"), Edit("pause it"), gone))
	require.Equal(t, "run 'ichor cluster adopt prod --follow'", Renderer{Cluster: "prod", Runner: NoAgent}.Text(Run("ichor cluster adopt CLUSTER")))
}

// A real shell splits the line, so the test shares no code with Quote.
func FuzzRun_ValueStaysOneArgument(f *testing.F) {
	if _, err := exec.LookPath("sh"); err != nil {
		f.Skip("sh is not installed")
	}
	for _, value := range []string{"w-1", "", "a --gone", "--all", "a' 'b", "$(echo x)", "`echo x`", "a;echo b", "a\nb", "*", "~", "#", `\`, "%s", "\x1b[2K"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for _, r := range []Remedy{Run("first %s last", value), Run("first").Flag("%s last", value)} {
			out, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+r.Steps[0].Line()).Output()
			require.NoError(t, err)
			arguments := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
			require.Len(t, arguments, 3)
			require.Contains(t, []string{value, invalid}, arguments[1])
			require.NotRegexp(t, `^-|\x1b`, arguments[1])
		}
	})
}
