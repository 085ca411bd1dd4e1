package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// team has a Git server, a bucket and three machines, and the commands of the guide for them.
type team struct {
	*world
	ssh *gittest.SSHServer
	// examples replaces the guide's addresses.
	examples *strings.Replacer
}

func newTeam(t *testing.T) team {
	w := newMachines(t, talossim.Options{First: "127.0.177.111", ControlPlanes: 3})
	w.startBucket()
	w.repo = gittest.New(t)
	ssh := gittest.SSH(t, w.repo)
	return team{w, ssh, strings.NewReplacer(
		"git clone git@git.example.com:infra/fleet.git", "git clone "+ssh.URL+" fleet",
		"10.0.0.", "127.0.177.1",
		"https://s3.example.com", w.bucket.Endpoint,
		"s3://ichor-state/fleet", "s3://"+bucketName+"/state",
		"s3://talos-backups", "s3://"+bucketName+"/backups",
		"root@server:/etc/ichor/", w.path("server"),
		"/etc/ichor", w.path("server"),
	)}
}

// commands returns the command blocks in a section of the manual.
func (m team) commands(section string) []string {
	return commandBlock.FindAllString(m.examples.Replace(pageText(m.t, "docs/"+section)), -1)
}

func countCommands(script string) int {
	return strings.Count(script, "\n") - strings.Count(script, "\\\n")
}

// member returns the shell of someone who has only what the guide requires. Their scripts start in the home directory.
func (m team) member(name string) laptop {
	home := *m.world
	home.dir = m.path(name)
	l := newLaptop(&home).brief()
	require.NoError(m.t, os.Mkdir(home.path("tmp"), 0o700))
	l.env = append(l.env, "GIT_SSH_COMMAND=ssh -F /dev/null -o IdentitiesOnly=yes -i "+m.ssh.KeyFile+" -o UserKnownHostsFile="+m.ssh.KnownHostsFile)
	l.writeFile("home/s3.yaml", fmt.Sprintf("accessKeyID: %s\nsecretAccessKey: %s\n", accessKey, m.s3Secret))
	l.run(0, "mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cp "+m.ssh.KnownHostsFile+" ~/.ssh/known_hosts")
	return l
}

// remoteShell replaces the server's SSH login and its systemd.
const remoteShell = `scp() { cp "$@"; }; ssh() { eval "$2"; }; chgrp() { :; }; systemctl() { :; }
`

// startService runs the agent with nothing but the server's agent.env.
func (m team) startService() *agent {
	settings, err := os.ReadFile(m.path("server", "agent.env"))
	require.NoError(m.t, err)
	env := slices.Concat(m.environment(), strings.Fields(string(settings)))
	return m.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json", "--interval", "1s", "--time-scale", fmt.Sprint(timeScale)}, env)
}

func (m team) protectMain() {
	const hook = "#!/bin/sh\nif grep -q ' refs/heads/main$'; then echo 'main is protected' >&2; exit 1; fi\n"
	require.NoError(m.t, os.MkdirAll(filepath.Join(m.repo.Dir, "hooks"), 0o755))
	require.NoError(m.t, os.WriteFile(filepath.Join(m.repo.Dir, "hooks", "pre-receive"), []byte(hook), 0o755))
}

// merge does what the server's merge button does for the branch that a member has checked out.
func (m team) merge(l laptop) {
	branch := strings.TrimSpace(l.run(0, "git -C fleet branch --show-current"))
	m.repo.ForcePush("main", m.repo.Tip(branch))
}

// TestLong_Team_SetUpAndJoin follows the guide as two people, and then a printed remedy.
func TestLong_Team_SetUpAndJoin(t *testing.T) {
	tier.Program(t, "ssh-keygen")
	tier.Program(t, "ssh")
	tier.Program(t, "script")
	t.Parallel()
	m := newTeam(t)

	first := m.member("first")
	first.run(0, "mkdir ../server; cp "+m.ssh.KeyFile+" ~/deploy.key")
	declare, start := m.commands("team.md#1. Declare the cluster")[0], m.commands("team.md#2. Start the agent")[0]
	require.LessOrEqual(t, countCommands(declare+start), 12)
	out := strings.ReplaceAll(first.typed(0, declare, "y", "y", "y"), "\r", "")
	first.shown("docs/team.md#1. Declare the cluster", out)
	require.NotRegexp(t, `(?m)^(WARN|FAIL|SKIP) |ichor apply`, out)
	first.writeFile("pasted", m.examples.Replace(strings.Join(regexp.MustCompile(`(?m)ICHOR_\w+=.*\n`).FindAllString(out, -1), "")))
	install, wait, _ := strings.Cut(start, "    ichor status")
	first.run(0, "exec < pasted\n"+remoteShell+install)
	agent := m.startService()
	first.shown("docs/team.md#2. Start the agent", first.run(0, "cd fleet; ichor status"+wait))
	m.protectMain()

	second := m.member("second")
	second.run(0, "git clone -q "+m.ssh.URL+" fleet; cp ../first/home/.config/ichor/prod.agekey ~")
	for _, command := range []string{"plan", "apply --dry-run"} {
		require.NotRegexp(t, "new cluster|adopt|Using the state", second.run(2, "cd fleet; ichor "+command))
	}
	join := m.commands("join.md#Connect")
	require.Equal(t, 3, countCommands(join[0]+join[1]))
	offer := second.run(2, "cd fleet\n"+join[0])
	require.Contains(t, join[1], regexp.MustCompile(`ichor config set .*`).FindString(offer))
	require.Contains(t, second.run(0, "cd fleet\n"+join[1]), "Healthy: 3 of 3")

	second.run(0, `cd fleet; git switch -qc inotify; echo 'machine: {sysctls: {fs.inotify.max_user_instances: "8192"}}' > clusters/prod/inotify.yaml
sed -i 's/^  patches:$/&\n    all: [{file: inotify.yaml}]/' clusters/prod/cluster.yaml`)
	change := m.commands("join.md#Propose a change")
	require.Contains(t, second.run(0, "cd fleet\n"+change[0]), "3 machines change without a reboot")
	require.Contains(t, second.run(1, "cd fleet; git push origin HEAD:main"), "main is protected")
	m.merge(second)
	require.Contains(t, second.run(0, "cd fleet\n"+change[1]), "sync: success")

	first.run(0, `echo "second namespaces=\"ichor-*@prod\" $(cat ../second/home/.ssh/id_ed25519.pub)" >> ../server/config.allowed_signers`)
	boots := m.farm.Node("cp-2").Boots()
	require.Contains(t, second.typed(0, "cd fleet\n"+m.commands("join.md#Run an operation")[0], "y", "y", "", "accepted", "prod"), "restored etcd from")
	require.Greater(t, m.farm.Node("cp-2").Boots(), boots)

	// The branch refuses a plain push, so the remedy for a bad commit needs a branch of its own.
	second.run(0, "cd fleet; git switch -qc typo; echo '  typo: true' >> clusters/prod/cluster.yaml; git commit -qam Typo; git push -qu origin HEAD")
	m.merge(second)
	out = second.run(1, "cd fleet\n"+change[1])
	// The layout depends on whether the agent has published the commit to revert yet.
	remedy := regexp.MustCompile(`start a branch:\n(.*\n).*correct the findings(?s:.*?)\n( *git push .*\n) *then merge the branch`).FindStringSubmatch(out)
	require.NotNil(t, remedy, out)
	second.run(0, "cd fleet; git switch -q --detach HEAD~1\n"+remedy[1]+"sed -i /typo/d clusters/prod/cluster.yaml; git commit -qam Correct\n"+remedy[2])
	m.merge(second)
	require.Contains(t, second.run(0, "cd fleet\n"+change[1]), "sync: success")

	first.run(1, "grep -rF -- "+m.s3Secret+" fleet ~/.config ../second/home/.config ../server/agent.env")
	require.NotContains(t, agent.log.String(), m.s3Secret)
	requireEachProblemChecked(first)
}

// requireEachProblemChecked requires one line with a fix for each problem, none of which stops the other checks.
func requireEachProblemChecked(l laptop) {
	l.writeFile("wrong.yaml", "accessKeyID: "+accessKey+"\nsecretAccessKey: incorrect-secret\n")
	out := l.run(1, `cd fleet; cp ~/.config/ichor/config.allowed_signers signers
ichor check --branch other --state-credentials ../wrong.yaml --allowed-signers signers --age-identity ~/.ssh/id_ed25519`)
	for _, line := range []string{`git .* → push the branch`, `state .* → check --state`, `identity .* → set --age-identity`, `signers .*inside the fleet repository → move it`} {
		require.Regexp(l.t, `(?m)^FAIL  `+line, out)
	}
	require.Equal(l.t, 3, strings.Count(out, "SKIP  node "), out)
	require.NotContains(l.t, out, "incorrect-secret")
	require.Contains(l.t, l.run(1, "cd fleet; ichor approve cp-1"), "is already configured")
}
