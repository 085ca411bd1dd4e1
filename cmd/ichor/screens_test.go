//go:build !unit

package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	testingclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/soak"
)

var updateScreens = flag.Bool("update-screens", false, "rewrite testdata/screens")

const screenColumns = 80

// screenRecording is what a terminal of 80 columns shows.
type screenRecording struct {
	t      *testing.T
	text   strings.Builder
	hashes []string
	clock  clock.WithTickerAndDelayedExecution
	env    map[string]string
}

func newScreenRecording(t *testing.T) *screenRecording {
	return &screenRecording{t: t, clock: clock.RealClock{}, env: map[string]string{"NO_COLOR": "1"}}
}

var (
	varyingHash = regexp.MustCompile(`\b[0-9a-f]{12,64}\b`)
	varyingAge  = regexp.MustCompile(`\d+d\d+h ago`)
)

// Write replaces each hash with one of the same length that does not vary, so that the layout stays.
func (r *screenRecording) Write(data []byte) (int, error) {
	r.text.WriteString(varyingHash.ReplaceAllStringFunc(string(data), func(hash string) string {
		if !slices.Contains(r.hashes, hash[:12]) {
			r.hashes = append(r.hashes, hash[:12])
		}
		return strings.Repeat(fmt.Sprintf("%c%d", 'a'+slices.Index(r.hashes, hash[:12])%6, slices.Index(r.hashes, hash[:12])%10), 32)[:len(hash)]
	}))
	return len(data), nil
}

func (r *screenRecording) app() *cli.App {
	out := screen.New(r, func() (int, int) { return screenColumns, 24 })
	return &cli.App{Terminal: &cli.Terminal{In: strings.NewReader(""), Out: out, Err: out}, Clock: r.clock, Getenv: func(name string) string { return r.env[name] }}
}

func (r *screenRecording) typed(args ...string) {
	fmt.Fprintf(&r.text, "$ ichor %s\n", strings.Join(args, " "))
}

func (r *screenRecording) run(args ...string) {
	r.typed(args...)
	root.Execute(r.t.Context(), r.app(), args)
}

// runIn runs a command that prints paths under dir. It wraps the text once dir is replaced, because the
// length of a temporary directory's name varies.
func (r *screenRecording) runIn(dir string, args ...string) {
	var text strings.Builder
	a := r.app()
	a.Out, a.Err = &text, &text
	require.Equal(r.t, cli.ExitOK, root.Execute(r.t.Context(), a, args), text.String())
	fmt.Fprint(r.app().Out, varyingAge.ReplaceAllString(strings.ReplaceAll(text.String(), dir, "/home/alice"), "25m ago"))
}

// wholeLine matches a line that may be too long, because it is one command, path or key.
var wholeLine = regexp.MustCompile(`^ *(\$ |'?(ichor|git|talosctl|kubectl) |\S+$|.* \\$)`)

func (r *screenRecording) requireFit(name, text string) {
	r.t.Helper()
	require.NotEmpty(r.t, text, name)
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if len([]rune(line)) > screenColumns && !wholeLine.MatchString(line) {
			r.t.Errorf("%s has a line that is too long: %s", name, line)
		}
	}
}

// compare checks the layout, and compares the screen with its file.
func (r *screenRecording) compare(name string) {
	r.t.Helper()
	got := r.text.String()
	r.text.Reset()
	r.requireFit(name, got)
	file := filepath.Join(screensDir, name+".txt")
	if *updateScreens {
		require.NoError(r.t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(r.t, err)
	require.Equal(r.t, string(want), got, "review the change, and run: go test ./cmd/ichor -run Screens -update-screens")
}

var screensDir, _ = filepath.Abs("testdata/screens")

func TestScreens_Status(t *testing.T) {
	t.Parallel()
	keys, err := soak.NewKeys()
	require.NoError(t, err)
	for name, situation := range map[string]soak.Situation{
		"healthy": soak.Healthy, "refused-commit": soak.RefusedCommit, "hold": soak.Hold,
		"failed-upgrade": soak.FailedUpgrade, "dead-machine": soak.DeadMachine, "frozen-upgrade": soak.FrozenUpgrade, "history": soak.RevertedHold,
		"history-fleet": soak.SharedFleet,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newScreenRecording(t)
				require.NoError(t, soak.Reach(situation, keys, func(status *status.Status) {
					if strings.HasPrefix(name, "history") {
						r.history(status, situation == soak.SharedFleet)
						return
					}
					r.typed("status")
					require.NoError(t, statuscmd.PrintStatus(r.app(), "table", status))
				}))
				r.compare(name)
			})
		})
	}
}

// history shows the table and, if verbose is set, also the details of the last three rows.
func (r *screenRecording) history(status *status.Status, verbose bool) {
	a, rows := r.app(), statuscmd.HistoryRows(status)
	r.typed("history")
	require.NoError(r.t, statuscmd.PrintHistory(a, rows))
	if verbose {
		a.Verbose = true
		r.typed("history --verbose --limit 3")
		require.NoError(r.t, statuscmd.PrintHistory(a, rows[:3]))
	}
}

func TestScreens_InitAndPlan(t *testing.T) {
	home, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	t.Chdir(home)
	r := newScreenRecording(t)
	r.env = map[string]string{"XDG_STATE_HOME": filepath.Join(home, "state")}
	args := []string{"init", "fleet", "--cluster", "prod", "--talos-version", "v1.13.6", "--endpoint", "https://10.0.0.10:6443",
		"--age-identity-out", "age.key", "--install-disk", "/dev/sda"}
	for n, machine := range []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2"} {
		role := map[byte]string{'c': "--control-plane", 'w': "--worker"}[machine[0]]
		args = append(args, role, fmt.Sprintf("%s=10.0.0.1%d,11111111-1111-4111-8111-11111111111%[2]d", machine, n+1))
	}
	r.typed("init fleet --cluster prod ...")
	r.runIn(home, args...)
	r.compare("init")

	// A plan is about approved machines.
	require.NoError(t, os.RemoveAll("fleet"))
	require.NoError(t, os.Remove("age.key"))
	r.runIn(home, append(args, "--approve")...)
	r.text.Reset()

	t.Chdir("fleet")
	gitIn(t, ".", "init", "--quiet", "--initial-branch=main")
	gitIn(t, ".", "add", ".")
	gitIn(t, ".", "commit", "--quiet", "-m", "create prod")
	gitIn(t, ".", "switch", "--quiet", "-c", "swappiness")
	cluster, err := os.OpenFile("clusters/prod/cluster.yaml", os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = io.WriteString(cluster, "  patches:\n    all:\n      - inline: {machine: {sysctls: {vm.swappiness: '1'}}}\n")
	require.NoError(t, err)
	require.NoError(t, cluster.Close())
	r.run("plan", "--base", "main", "--age-identity", "../age.key")
	r.compare("plan")
}

func TestScreens_BackupsAndRestore(t *testing.T) {
	b := newRestoreBench(t, "127.0.89.221", 3)
	newest := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	for _, age := range []time.Duration{26 * time.Hour, time.Hour, 0} {
		b.bucket(newest.Add(-age), 50)
	}
	b.backup()
	r := newScreenRecording(t)
	r.clock = testingclock.NewFakeClock(newest.Add(25 * time.Minute))
	r.env["ICHOR_FLEET"], r.env["ICHOR_AGE_IDENTITY"] = b.fleet, b.keys
	r.run("backup", "list")
	r.compare("backup-list")
	r.clock = clock.RealClock{} // The machines have certificates of today.
	r.env["ICHOR_STATE"] = "file://" + b.state
	r.env["ICHOR_WORK"] = filepath.Join(b.dir, "work")
	r.env["ICHOR_TRUST_MAINTENANCE_NETWORK"] = b.network
	r.typed("restore prod --recover-cluster --dry-run")
	r.runIn(b.dir, "restore", "prod", "--recover-cluster", "--dry-run")
	r.compare("restore-plan")
}

func TestScreens_HelpFits(t *testing.T) {
	r := newScreenRecording(t)
	eachCommand(root.Command(r.app()), func(cmd *cobra.Command) {
		r.text.Reset()
		root.Execute(t.Context(), r.app(), append([]string{"help"}, strings.Fields(cmd.CommandPath())[1:]...))
		// Examples are commands, and may be long.
		require.Contains(t, varyingHash.ReplaceAllString(r.text.String(), ""), varyingHash.ReplaceAllString(cmd.Example, ""))
		r.requireFit(cmd.CommandPath(), strings.Replace(r.text.String(), cmd.Example, "", 1))
	})
}

// Someone may copy data from a terminal into a file, so no command may wrap it.
func TestScreens_DataIsNotWrapped(t *testing.T) {
	t.Chdir(t.TempDir())
	printed := func(columns int, args ...string) string {
		var text strings.Builder
		a := newScreenRecording(t).app()
		a.Out = screen.New(&text, func() (int, int) { return columns, 24 })
		root.Execute(t.Context(), a, args)
		return text.String()
	}
	printed(0, "init", "fleet", "--cluster", "prod", "--talos-version", "v1.13.6", "--age-identity-out", "age.key", "--approve", "--backup-to", "backups",
		"--control-plane", "cp-1=10.0.0.11,11111111-1111-4111-8111-111111111111")
	t.Chdir("fleet")
	for _, command := range []string{
		"render cp-1 --age-identity ../age.key", "schema TalosCluster", "plan -o json", "plan -o yaml", "plan -o markdown",
		"validate -o sarif", "validate --explain single-endpoint", "completion bash",
	} {
		whole := printed(0, strings.Fields(command)...)
		require.NotEmpty(t, whole, command)
		require.Equal(t, whole, printed(40, strings.Fields(command)...), command)
	}
}

func TestScreens_CommandsDiffsAndExcerptsAreNotWrapped(t *testing.T) {
	t.Chdir(t.TempDir())
	requireWhole := func(pattern, wide, narrow string) {
		lines := regexp.MustCompile(`(?m)^`+pattern+`.{45,}\n`).FindAllString(wide, -1)
		require.NotEmpty(t, lines, wide)
		require.NotEqual(t, wide, narrow, "the other lines are wrapped")
		for _, line := range lines {
			require.Contains(t, narrow, line)
		}
	}
	printed := func(columns int, command string) string {
		var text strings.Builder
		a := newScreenRecording(t).app()
		a.Out = screen.New(&text, func() (int, int) { return columns, 24 })
		a.Err = a.Out
		root.Execute(t.Context(), a, strings.Fields(command))
		return text.String()
	}
	const create = "init fleet --cluster prod --talos-version v1.13.6 --age-identity-out age.key --approve --backup-to backups " +
		"--control-plane cp-1=10.0.0.11,11111111-1111-4111-8111-111111111111"
	wide := printed(0, create)
	require.NoError(t, os.RemoveAll("fleet"))
	require.NoError(t, os.Remove("age.key"))
	requireWhole(`  (ichor|git) `, wide, printed(40, create))

	t.Chdir("fleet")
	gitIn(t, ".", "init", "--quiet", "--initial-branch=main")
	gitIn(t, ".", "add", ".")
	gitIn(t, ".", "commit", "--quiet", "-m", "create prod")
	machine, err := os.ReadFile("clusters/prod/machines/cp-1.yaml")
	require.NoError(t, err)
	for _, c := range []struct{ field, command, pattern string }{
		{"sysctls", "plan --verbose --base main --age-identity ../age.key", `    \+`},
		{"sysctl", "validate", ` +\d+ \| `},
	} {
		patch := "  patches:\n    - inline: {machine: {" + c.field + ": {net.ipv4.tcp_rmem: '4096 87380 6291456', net.ipv4.ip_local_port_range: '1024 65535'}}}\n"
		require.NoError(t, os.WriteFile("clusters/prod/machines/cp-1.yaml", append(machine, patch...), 0o644))
		requireWhole(c.pattern, printed(0, c.command), printed(40, c.command))
	}
}
