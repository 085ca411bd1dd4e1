package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/shown"
	"ichor.maesh.dev/test/support/tier"
)

// laptop is a user's shell, with their own saved settings.
type laptop struct {
	*world
	env []string
}

func newLaptop(w *world) laptop {
	require.NoError(w.t, os.MkdirAll(w.path("home", ".talos"), 0o700))
	w.writeFile("home/.gitconfig", "[user]\nname = Test\nemail = test@example.com\n")
	return laptop{w, append(w.environment(), "ICHOR_CONFIG=", "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", "GIT_CONFIG_NOSYSTEM=1",
		fmt.Sprint("ICHOR_TIME_SCALE=", timeScale), "PATH="+filepath.Dir(w.program)+string(os.PathListSeparator)+os.Getenv("PATH"))}
}

// run runs a script, requires its exit code, and returns all that it printed.
func (l laptop) run(code int, script string) string {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Env = l.dir, l.env
	out, _ := cmd.CombinedOutput()
	require.Equal(l.t, code, cmd.ProcessState.ExitCode(), "%s\n%s", script, out)
	return string(out)
}

// brief returns a laptop that prints the default output instead of every detail.
func (l laptop) brief() laptop {
	l.env = append(slices.Clip(l.env), "ICHOR_VERBOSE=false")
	return l
}

// shown requires that the output on a page of the manual was printed.
func (l laptop) shown(page, output string) {
	l.t.Helper()
	require.NoError(l.t, shown.Check("../../"+page, output), output)
}

// mutatingCalls also counts dry runs and the calls that were refused.
func (w *world) mutatingCalls() (count int) {
	for _, node := range w.farm.Nodes() {
		for _, entry := range node.Journal() {
			if entry.Mutating || strings.Contains(entry.Method, "ApplyConfiguration") {
				count++
			}
		}
	}
	return count
}

// pageText returns a page of the manual, or its section PAGE#HEADING.
func pageText(t *testing.T, page string) string {
	t.Helper()
	text, err := shown.Read("../../" + page)
	require.NoError(t, err)
	return text
}

var commandBlock = regexp.MustCompile(`(?m)(^    .*\n)+`)

// quickStart joins the first command block of each section. They must be few and simple.
func quickStart(t *testing.T, sections ...string) string {
	var commands string
	for _, section := range sections {
		commands += commandBlock.FindString(pageText(t, section))
	}
	require.LessOrEqual(t, countCommands(commands), 5)
	require.NotRegexp(t, `&&|[;|]|s3:`, commands)
	return commands
}

// readmeTrial returns the README's excerpt of the trial guide, which a script test runs.
func readmeTrial(t *testing.T, readme string) string {
	guide := pageText(t, "docs/install.md")
	simulator := regexp.MustCompile(`(?m)^    talossim .*\n`).FindString(readme)
	commands := regexp.MustCompile(`(?m)^    export ICHOR_.*\n(    .*\n)+`).FindString(readme)
	for _, excerpt := range []string{simulator, commands} {
		require.NotEmpty(t, excerpt)
		require.Contains(t, guide, excerpt)
	}
	return commands
}

// TestReadme_CreateCluster creates a cluster and runs the README's daily commands, at a terminal, with only
// what init saved. TestReadme_ObserveThenTakeControl imports one, and runs the README's commands for an agent.
func TestReadme_CreateCluster(t *testing.T) {
	tier.Program(t, "ssh-keygen")
	tier.Program(t, "script")
	t.Parallel()
	l := newLaptop(newWorld(t, "127.0.164.111", 3, 0)).brief()
	l.run(0, "mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
	create := quickStart(t, "docs/create.md#1. Declare the cluster", "docs/create.md#2. Approve the machines", "docs/create.md#3. Apply")
	daily := commandBlock.FindString(pageText(t, "README.md#Daily use"))
	require.NotRegexp(t, `&&|[;|]|s3:`, daily)
	readme := pageText(t, "README.md")
	tested := daily + quickStart(t, "README.md#Keep it running") + readmeTrial(t, readme)
	require.Equal(t, strings.Count(readme, "\n    ichor "), strings.Count(tested, "    ichor "), "the README has commands that no test runs")

	out := l.typed(0, strings.ReplaceAll(create, "10.0.0.", "127.0.164.1"), "y", "y", "y", "y")
	require.Regexp(t, `(?s)3 machines get their first config.*cp-1 is Ready.*health: Healthy: 3 of 3.*sync: success`, out)
	require.Contains(t, l.run(0, "cd fleet; ichor status; ichor backup verify"), "snapshot.age")

	boots := l.farm.Node("cp-2").Boots()
	for command := range strings.Lines(daily) {
		switch words := strings.Fields(command); words[1] {
		case "ui":
			server, _ := l.startUI()
			_, code := server.stop(syscall.SIGINT)
			require.Zero(t, code)
		case "restore": // It asks for the snapshot, for local data, and for the name.
			require.Contains(t, l.typed(0, "cd fleet\n"+command, "", "accepted", "prod"), "restored etcd from")
		default:
			l.typed(0, "cd fleet\n"+command, "y")
		}
	}
	require.Greater(t, l.farm.Node("cp-2").Boots(), boots)
	require.FileExists(t, l.path("home", "prod.talosconfig"))
	require.Contains(t, l.run(0, "cd fleet; ichor status --wait 5m"), "Healthy: 3 of 3")

	before := l.changes()
	require.Contains(t, l.run(0, "cd fleet; ichor apply"), "nothing would change")
	require.Contains(t, l.run(2, "cd fleet; echo '  nonsense: 1' >> clusters/prod/cluster.yaml; ichor apply --yes"), "not committed: clusters/prod/cluster.yaml")
	require.Regexp(t, `cluster.yaml:\d+.*nonsense`, l.run(1, "cd fleet; git commit -qam bad; ichor apply --yes"))
	require.Contains(t, l.run(1, "cd fleet; git reset -q --hard HEAD^; date > notes; git add notes; git commit -q --amend -m other; ichor apply --yes"), "--allow-rewind")
	require.Contains(t, l.run(0, "cd fleet; ichor apply --yes --allow-rewind"), "sync: success")
	require.Equal(t, before, l.changes())
}

func TestReadme_ObserveThenTakeControl(t *testing.T) {
	tier.Program(t, "talosctl")
	tier.Program(t, "ssh-keygen")
	t.Parallel()
	l := newLaptop(newWorld(t, "127.0.165.1", 1, 1))
	l.createWithTalosctl()
	l.run(0, "cp talosconfig ~/.talos/config; mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
	before, attempted := l.changes(), l.mutatingCalls()
	out := l.brief().run(0, quickStart(t, "docs/import.md#Import a running cluster"))
	l.shown("docs/import.md#Import a running cluster", out)
	require.Regexp(t, `(?s)health: Healthy: 2 of 2.*sync: observed.*observe mode: 2 machines are in sync with Git.*Succeeded .* passed`, l.run(0, "cd fleet; ichor status"))
	require.Contains(t, l.run(1, "cd fleet; ichor node reboot w-1 --yes"), "the cluster is in observe mode")
	out = l.run(0, `cd fleet; grep -rl 'vm.swappiness: "10"' clusters | xargs sed -i 's/swappiness: "10"/swappiness: "20"/'; git commit -qam swap; ichor apply`)
	require.Regexp(t, `DiffersFromGit.*\n.*its config differs in \S+vm.swappiness\n`, out)
	require.Equal(t, attempted, l.mutatingCalls(), "the machines' journals hold only reads and snapshots")

	out = l.run(3, "cd fleet; sed -i '/mode: observe/d' clusters/prod/cluster.yaml; git commit -qam manage; ichor apply --yes")
	require.Regexp(t, `(?s)observe mode ends, and Ichor takes control.*prod waits \(Adopting\)`, out)
	require.Equal(t, before, l.changes(), "a machine that differs needs a signed adoption")
	require.Contains(t, l.run(0, "cd fleet; ichor cluster adopt prod --yes"), "run 'ichor apply'")

	// The first run is interrupted in the rollout, and an agent continues from its state.
	first := l.startProcess("apply", []string{"apply", "--yes", "--fleet", l.path("fleet")}, l.env)
	await(t, "the first call", func(context.Context) error {
		if l.changes() == before {
			return fmt.Errorf("no call yet: %s", first.log)
		}
		return nil
	})
	_, code := first.stop(syscall.SIGINT)
	require.Equal(t, 3, code, first.log.String())
	l.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json"}, l.env).awaitSaying(0, `"held":true`)
	require.Regexp(t, `(?s)only follows it.*sync: success`, l.run(0, "cd fleet; ichor apply"))

	// The README's commands for an agent use that one. The only worker cannot be drained.
	l.run(0, "git init -q --bare origin.git; cd fleet; git remote add origin ../origin.git; git push -qu origin main")
	boots := l.farm.Node("w-1").Boots()
	l.typed(0, "cd fleet\n"+strings.NewReplacer("ichor agent", "", "w-1", "w-1 --skip-drain").Replace(quickStart(t, "README.md#Keep it running")), "y")
	require.Regexp(t, `operations/\S+reboot-w-1.yaml.sig`, l.run(0, "cd fleet; git show --stat HEAD"))
	await(t, "the reboot", func(context.Context) error {
		if l.farm.Node("w-1").Boots() == boots {
			return errors.New("w-1 has not rebooted")
		}
		return nil
	})
}

// TestReadme_UpgradeIsValid commits the old side of the README's diff, and validates the new one.
func TestReadme_UpgradeIsValid(t *testing.T) {
	t.Parallel()
	l := newLaptop(newWorld(t, "127.0.165.101", 1, 0))
	readme, err := os.ReadFile("../../README.md")
	require.NoError(t, err)
	diff := regexp.MustCompile("(?s)```diff\n(.*?)```").FindSubmatch(readme)
	require.NotNil(t, diff)
	l.writeFile("upgrade.diff", string(diff[1]))
	out := l.run(0, `ichor init fleet --cluster prod --endpoint https://10.0.0.10:6443 --age-identity-out prod.key --commit; cd fleet
sed '/^+/d; s/^.//' ../upgrade.diff > clusters/prod/cluster.yaml; git commit -qam Before
sed '/^-/d; s/^.//' ../upgrade.diff > clusters/prod/cluster.yaml; ichor validate --base main`)
	require.Contains(t, out, "0 errors")
}

func TestLong_ApplyPrintsLittle(t *testing.T) {
	t.Parallel()
	l := newLaptop(newWorld(t, "127.0.166.111", 3, 1)).brief()
	// A scheduled snapshot would add a line.
	schedule := fmt.Sprintf("30 %d * * *", distantHour())
	l.run(0, `ichor init fleet --cluster prod --endpoint https://127.0.166.110:6443 --vip-link enp1s0 --talos-version v1.13.6 --kubernetes-version v1.35.2 \
--control-plane cp-1=127.0.166.111 --control-plane cp-2=127.0.166.112 --control-plane cp-3=127.0.166.113 --worker w-1=127.0.166.114 \
--approve --backup-to nas --backup-schedule '`+schedule+`' --save-config --commit; cd fleet`)
	const upgrades = "sed -i 's/v1.13.6/v1.13.7/; s/v1.35.2/v1.36.2/' clusters/prod/cluster.yaml; git commit -qam upgrades"
	for _, c := range []struct {
		change string
		lines  int
	}{{"true", 35}, {upgrades, 50}} {
		out := l.run(0, "cd fleet; "+c.change+"; ichor apply --yes")
		require.Contains(t, out, "w-1 is Ready")
		require.LessOrEqual(t, strings.Count(out, "\n"), c.lines, out)
		require.NotRegexp(t, "unreachable|unhealthy|\x1b", out)
	}
}
