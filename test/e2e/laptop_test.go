package e2e

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/browser"
	"ichor.maesh.dev/test/support/tier"
)

// typed runs a script at a terminal, at which answers are typed ahead.
func (l laptop) typed(code int, script string, answers ...string) string {
	l.t.Helper()
	name := l.path("typed.sh")
	l.writeFile("typed.sh", script)
	return l.run(code, "printf '"+strings.Join(answers, `\n`)+`\n' | script -qec "sh -e `+name+`" /dev/null`)
}

// newLab returns a laptop that has brought up a cluster of one control plane and one worker.
func newLab(t *testing.T, network string, initFlags ...string) laptop {
	tier.Program(t, "ssh-keygen")
	tier.Program(t, "script")
	t.Parallel()
	l := newLaptop(newWorld(t, network+".1", 1, 1))
	l.run(0, `mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
ichor init fleet --cluster prod --control-plane cp-1=`+network+`.1 --worker w-1=`+network+`.2 --talos-version v1.13.6 --approve --backup-to nas --save-config --commit `+strings.Join(initFlags, " ")+`
cd fleet; ichor apply --yes`)
	return l
}

// startUI starts 'ichor ui' in the checkout, and returns its login link.
func (l laptop) startUI() (*agent, string) {
	server := l.startProcess("ui", []string{"ui", "-C", l.path("fleet")}, l.env)
	return server, (&uiScenario{restorable: &restorable{world: l.world}}).awaitOutput(server, `(http://\S+/login\?token=\w+)`)
}

// signed returns the name of the operation that a command has printed.
func signed(t *testing.T, out string) string {
	name := regexp.MustCompile(`\b\d{8}-[a-z0-9-]+`).FindString(out)
	require.NotEmpty(t, name, out)
	return name
}

const addSysctl = `printf '  patches: {all: [{inline: {machine: {sysctls: {vm.swappiness: "20"}}}}]}\n' >> clusters/prod/cluster.yaml; git commit -qam sysctl`

func TestLaptop_ApplyDoesOnlyWhatItShowed(t *testing.T) {
	l := newLab(t, "127.0.241")
	before := l.changes()

	restore := signed(t, l.run(0, "cd fleet; ichor restore --live --follow=false --confirm prod --local-data-loss accepted"))
	require.Regexp(t, `"name": "`+restore+`",[^}]*"phase": "Pending"`, l.run(3, "cd fleet; ichor status -o json"))
	out := l.run(0, "cd fleet; ichor apply --dry-run")
	require.Regexp(t, `^DATA LOSS in cluster prod: operation \S+ will restore etcd from a snapshot, and may wipe cp-1\n`, out)
	require.NotContains(t, out, "with a signature")
	require.Regexp(t, `(?s)Type prod to apply.*"y" does not match prod.*ichor operation cancel `+restore, l.typed(1, "cd fleet; ichor apply", "y"))
	require.Contains(t, l.run(0, "cd fleet; ichor operation cancel "+restore+" --yes --follow"), "cancelled "+restore)

	removal := signed(t, l.run(0, "cd fleet; ichor node remove w-1 --via-state --confirm w-1"))
	require.Regexp(t, `^DATA LOSS in cluster prod: operation \S+ will wipe w-1\n`, l.run(0, "cd fleet; ichor apply --dry-run"))
	l.run(0, "cd fleet; ichor backup now --yes --follow")
	require.Contains(t, l.brief().run(3, "cd fleet; ichor status"), removal+": queued until")
	l.run(0, "cd fleet; ichor operation cancel "+removal+" --yes; ichor backup now --yes --follow")
	out = l.run(0, "cd fleet; ichor apply --yes")
	require.Contains(t, out, "operation "+removal+" does not run (Cancelled)")
	require.NotContains(t, out, "DATA LOSS")
	require.Equal(t, before, l.changes())

	require.Contains(t, l.run(0, "cd fleet; ichor plan"), "nothing would change")
	require.Contains(t, l.run(0, "cd fleet; "+addSysctl+"; ichor plan"), "2 machines change without a reboot")
	require.Contains(t, l.run(3, "cd fleet; ichor status"), "is not applied to prod")
	require.Contains(t, l.run(3, "cd fleet; ichor status --wait 30m --commit HEAD"), "run 'ichor apply'")
	require.Equal(t, before, l.changes())

	l.brief().operateBesideUnappliedCommit(t)
}

func TestLaptop_ObservesTheMachines(t *testing.T) {
	l := newLab(t, "127.0.242")
	require.NoError(t, l.farm.Node("w-1").PowerOff())
	out := l.brief().run(1, "cd fleet; ichor status")
	l.shown("docs/repair.md#A machine is down", out)
	l.shown("docs/repair.md#Find the problem", out+l.run(0, "cd fleet; ichor check || true"))
	require.Regexp(t, `(?s)health: Degraded: 1 of 2.*observed just now`, out)
	require.Contains(t, l.run(1, "ichor status"), "Degraded: 1 of 2", "it uses the saved checkout")
	require.Contains(t, l.run(1, "cd fleet/clusters/prod/machines; ichor status --verbose"), "state integrity checked")
	require.Regexp(t, `(?s)health: Unknown.*cannot be observed`, l.run(1, "ichor status --fleet nas"))
	require.NotContains(t, l.run(0, "cd fleet; ichor node remove w-1 --gone --dry-run"), "responds")
	require.Contains(t, l.run(1, "cd fleet; ichor apply --yes"), "w-1 is unreachable")
	l.farm.Node("w-1").PowerOn()
	require.Contains(t, l.run(0, "cd fleet; ichor status --wait 5m"), "Healthy: 2 of 2")
	l.run(0, "cd fleet; ichor node reboot w-1 --dry-run")

	// A reboot that no run has seen is over once the machine is healthy.
	l.run(0, "cd fleet; ichor apply --yes")
	require.NoError(t, l.farm.Node("w-1").PowerOff())
	l.farm.Node("w-1").PowerOn()
	require.Contains(t, l.run(0, "ichor status --wait 2m"), "Healthy: 2 of 2")

	l.run(0, "cd fleet; echo change >> README.md; git commit -qam change")
	command := regexp.MustCompile(`"command": "(ichor apply .*)"`).FindStringSubmatch(l.run(3, "ichor status -o json"))
	require.NotNil(t, command)
	require.NotContains(t, l.run(0, command[1]+" --yes; ichor status"), "checkout:")

	l.run(0, `git init -q --bare -b main remote.git; ichor config set agent.repo "file://$PWD/remote.git"
cd fleet; git remote add origin ../remote.git; git push -qu origin main; git commit -q --allow-empty -m unpushed`)
	agent := l.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json"}, l.env)
	agent.awaitSaying(0, `"held":true`)
	l.run(0, `until ichor status -o json | grep -q '"unpushed": true'; do sleep 1; done`)
	require.Regexp(t, `Waiting for .*HEAD \(\w+\) is not pushed; run 'git push'`, l.run(3, "cd fleet; ichor status --wait 2s --commit HEAD"))
	agent.stop(syscall.SIGTERM)
	require.NoError(t, l.farm.Node("w-1").PowerOff())
	require.Regexp(t, `(?s)Degraded: 1 of 2.*observed just now`, l.run(1, "ichor status"))
}

func TestLaptop_GitHistory(t *testing.T) {
	l := newLab(t, "127.0.243")
	l.run(0, "cd fleet; git switch -qc change; "+addSysctl+"; ichor apply --yes")
	require.Contains(t, l.run(1, "cd fleet; git switch -q main; ichor apply --yes"), "merge the branch that has it")
	require.Contains(t, l.run(0, "cd fleet; git merge -q --squash change; git commit -qm squashed; ichor apply --yes"), "sync: success")

	l.run(0, `cd fleet; sed -i -E 's/(kubernetesVersion: v1\.[0-9]+)\.[0-9]+/\1.9/' clusters/prod/cluster.yaml; git commit -qa --amend -m amended`)
	require.Contains(t, l.run(1, "cd fleet; ichor apply --yes"), "--allow-rewind")
	require.Regexp(t, `(?s)2 machines are upgraded.*HEAD replaces the applied commit.*sync: success`, l.typed(0, "cd fleet; ichor apply", "y"))

	l.run(0, "git init -q --bare remote.git; cd fleet; git remote add origin ../remote.git; git push -qu origin main; git commit -q --allow-empty -m unpushed; ichor apply --yes")
	require.Contains(t, l.run(0, "cd fleet; ichor backup now --yes --follow"), "Committed operations/")

	// Saved settings may name no branch.
	l.run(0, "cd fleet; ichor config unset agent.branch; git switch -qc experiment; git commit -q --allow-empty -m WIP")
	agent := l.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json"}, l.env)
	agent.awaitSaying(0, `"held":true`)
	require.Contains(t, agent.log.String(), "misses what others push")
	require.Contains(t, l.run(0, "cd fleet; ichor status --wait 2m --commit main"), "sync: success")
	require.NotContains(t, agent.log.String(), "WIP")
	l.run(0, `until grep -q '"name":"main"' ~/.local/state/ichor/leases/0.progress.json; do sleep 1; done`)
	require.Contains(t, l.run(1, "cd fleet; ichor backup now --yes"), "git switch main")
}

func TestLaptop_UnmountedBackups(t *testing.T) {
	l := newLab(t, "127.0.244")
	require.Contains(t, l.run(0, "cd fleet; ichor backup drill"), "files opens too")
	l.run(0, "mv nas unmounted; mkdir nas")
	for _, command := range []string{"backup now --yes --follow", "apply --yes", "check"} {
		require.Contains(t, l.run(1, "cd fleet; ichor "+command), "is its volume mounted?")
	}
	require.NoError(t, os.Remove(l.path("nas")), "nothing was written to the mount point")
	l.run(0, "mv unmounted nas")
	require.Regexp(t, `true +Succeeded`, l.run(0, "cd fleet; ichor apply --yes"))
}

func TestLaptop_UnmountedBackupsPermitNoBootstrap(t *testing.T) {
	t.Parallel()
	l := newLaptop(newWorld(t, "127.0.245.1", 1, 0))
	l.run(0, "ichor init fleet --cluster prod --control-plane cp-1=127.0.245.1 --approve --backup-to nas --save-config --commit; mv nas unmounted; mkdir nas")
	require.Contains(t, l.run(3, "cd fleet; ichor apply --yes"), "is its volume mounted?")
	require.Zero(t, l.changes())
}

// Only the age identity and the backups survive.
func TestLaptop_Replaced(t *testing.T) {
	l := newLab(t, "127.0.246")
	replace := func(state string) {
		l.run(0, `cp ~/.config/ichor/prod.agekey . || true; mv ~/.gitconfig .; rm -rf ~ fleet; mkdir -p ~/.ssh; mv .gitconfig ~
ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519`)
		l.env = append(l.env, "XDG_STATE_HOME="+l.path(state)) // Another host has another state, whatever its path.
	}
	const fromBackup = "ichor import backup --from nas --age-identity prod.agekey --out fleet --save-config --commit; cd fleet\n"
	const stored = "nas/prod/cluster-files.tar.gz.age"
	l.run(0, "mkdir earlier all; cp nas/prod/cluster-files* all; cp "+stored+" earlier; cd fleet; "+addSysctl+"; ichor apply --yes")
	require.Contains(t, l.run(0, "cp all/* nas/prod; cd fleet; ichor backup drill"), "may be outdated: it differs from this checkout in clusters/prod/cluster.yaml.")
	require.Contains(t, l.run(1, "truncate -s 100 nas/prod/*.successful.*; cd fleet; ichor backup drill"), "cannot open cluster-files.successful")
	require.Contains(t, l.run(0, "cd fleet; ichor apply --yes; ichor backup drill"), "is current as of snapshot")
	require.Contains(t, l.run(1, "cp earlier/* "+stored+"; cd fleet; ichor backup drill"), "is outdated")
	l.run(1, "grep -rl 'swappiness\\|TalosCluster' nas")

	// An adoption with outdated files lists what it would remove, whoever runs it.
	replace("outdated")
	require.Contains(t, l.run(0, strings.Replace(fromBackup, "nas", "earlier", 1)), "may be outdated")
	const removal = `Settings that change:\n.*cp-1, w-1: .*vm.swappiness.*unset`
	require.Regexp(t, removal, l.run(2, "cd fleet; ichor cluster adopt prod --follow"))
	require.Regexp(t, removal, l.run(2, "cd fleet; ichor cluster adopt prod --follow=false"))

	replace("second")
	l.shown("docs/lost-repository.md#Import the files", l.brief().run(0, fromBackup+"ichor cluster adopt prod --yes --follow"))
	require.Regexp(t, `(?s)swappiness.*Healthy: 2 of 2.*sync: success`, l.run(0, "cd fleet; cat clusters/prod/cluster.yaml; ichor apply --yes"))

	replace("third")
	lost := l.farm.Node("cp-1")
	require.NoError(t, errors.Join(lost.PowerOff(), lost.LoseEtcdData()))
	lost.PowerOn()
	l.run(0, fromBackup+"until ichor restore --recover-cluster --dry-run; do sleep 1; done # The machine is still booting.\n"+
		"ichor restore --recover-cluster --confirm prod; ichor cluster adopt prod --yes --follow")
	require.Regexp(t, `(?s)Healthy: 2 of 2.*sync: success`, l.run(0, "cd fleet; ichor apply --yes"))
}

func TestLaptop_UI(t *testing.T) {
	l := newLab(t, "127.0.247")
	s := &uiScenario{tab: browser.Start(t), restorable: &restorable{world: l.world}}
	server, login := l.startUI()
	s.base, _, _ = strings.Cut(login, "/login")
	s.tab.Open(login)

	boots := l.farm.Node("w-1").Boots()
	s.openAction("w-1", "reboot")
	s.submitPlan(func() {})
	s.tab.Follow(".notice a")
	s.tab.WaitText("#heading .badge", "Completed")
	require.Equal(t, boots+1, l.farm.Node("w-1").Boots())

	l.run(0, "cd fleet; "+addSysctl)
	s.openAction("w-1", "reboot")
	s.tab.WaitText("#review", "without the later changes to prod")

	require.NoError(t, l.farm.Node("w-1").PowerOff())
	s.tab.Open(s.base + "/clusters/prod")
	s.tab.WaitText("#machines h2", "1 of 2 healthy")
	s.tab.WaitText("#checkout", "ichor apply")
	_, code := server.stop(syscall.SIGINT)
	require.Zero(t, code)
}
