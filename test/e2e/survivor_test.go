package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// newThree returns a laptop that has brought up three control planes, and has their first snapshot.
func newThree(t *testing.T, network string) (laptop, *restorable) {
	tier.Program(t, "ssh-keygen")
	tier.Program(t, "script")
	t.Parallel()
	l := newLaptop(newWorld(t, network+".1", 3, 0)).brief()
	l.run(0, `mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
ichor init fleet --cluster prod --control-plane cp-1=`+network+`.1 --control-plane cp-2=`+network+`.2 --control-plane cp-3=`+network+`.3 \
  --endpoint https://`+network+`.1:6443 --approve --backup-to nas --backup-schedule '0 0 1 7 *' --save-config --commit
cd fleet; ichor apply --yes`)
	return l, &restorable{world: l.world}
}

// destroyTwo takes etcd's data from cp-2 and cp-3, which stay off. They refuse connections, so that no pass waits for them.
func (l laptop) destroyTwo() {
	for _, name := range []string{"cp-2", "cp-3"} {
		require.NoError(l.t, l.farm.Node(name).PowerOffAndRefuse())
		require.NoError(l.t, l.farm.Node(name).LoseEtcdData())
	}
}

// emptyTwo is destroyTwo for machines that return without data, and so can join a restored etcd.
func (l laptop) emptyTwo() {
	l.destroyTwo()
	l.farm.Node("cp-2").PowerOn()
	l.farm.Node("cp-3").PowerOn()
	l.run(0, `cd fleet; until ichor status | grep 'ichor restore' | grep -qv -e --without; do sleep 1; done`)
}

// restoreRemedy waits until the status advises a restore, and returns the commands of that remedy.
func (l laptop) restoreRemedy() []string { return l.remedyWith("ichor restore") }

// remedyWith waits until the status advises a command, and returns the commands of that remedy.
func (l laptop) remedyWith(command string) (commands []string) {
	var status struct {
		Clusters []struct {
			Problems []struct {
				Remedies []struct{ Steps []struct{ Command []string } }
			}
		}
	}
	out := l.run(1, "cd fleet; until ichor status | grep -q '"+command+"'; do sleep 1; done; ichor status -o json")
	require.NoError(l.t, json.Unmarshal([]byte(out), &status))
	for _, problem := range status.Clusters[0].Problems {
		for _, remedy := range problem.Remedies {
			commands = nil
			for _, step := range remedy.Steps {
				commands = append(commands, strings.Join(step.Command, " "))
			}
			if slices.ContainsFunc(commands, func(one string) bool { return strings.HasPrefix(one, command) }) {
				return commands
			}
		}
	}
	require.Fail(l.t, "no remedy runs "+command, out)
	return nil
}

// confirm runs printed commands at a terminal, and answers yes to each.
func (l laptop) confirm(commands ...string) {
	for _, command := range commands {
		l.t.Log(command, "\n", l.typed(0, "cd fleet; "+command, "y"))
	}
}

func (r *restorable) has(key string) bool {
	found, _ := r.holds("cp-1", key)
	return len(found) == 1
}

const restoreNow = "ichor restore --live --confirm prod --local-data-loss accepted"

func TestLong_Survivor_WithoutAnAgent(t *testing.T) {
	l, etcd := newThree(t, "127.0.248")

	etcd.put("/registry/first")
	l.emptyTwo()
	plan := l.run(0, "cd fleet; ichor restore --recover-cluster --wipe cp-1 --confirm prod --dry-run")
	offer := regexp.MustCompile(`cp-1 has newer data .*\n +(ichor restore .* --from-survivor)\nRecover prod`).FindStringSubmatch(plan)
	require.NotNil(t, offer, plan)
	t.Log(l.run(0, "cd fleet; "+offer[1]))
	require.True(t, etcd.has("/registry/first"))

	l.run(0, "cd fleet; ichor apply --yes")
	etcd.put("/registry/second")
	l.destroyTwo()
	commands := l.restoreRemedy()
	require.Equal(t, []string{"ichor backup now --cluster prod --follow", "ichor restore --live --cluster prod --without cp-2 --without cp-3"}, commands)
	for _, section := range []string{"restore.md#Lost quorum", "repair.md#etcd has no quorum"} {
		require.Contains(t, pageText(t, "docs/"+section), strings.Join(commands, "\n    "), section)
	}
	l.confirm(commands[0])
	t.Log(l.run(0, "cd fleet; "+commands[1]+" --confirm prod --local-data-loss accepted"))
	require.True(t, etcd.has("/registry/second"))
}

func TestLong_Survivor_WithAnAgent(t *testing.T) {
	l, etcd := newThree(t, "127.0.249")
	agent := l.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json", "--interval", "1s"}, l.env)
	agent.awaitSaying(0, `"held":true`)

	// A restore in which no member answered can be undone.
	etcd.put("/registry/first")
	l.emptyTwo()
	out := l.run(0, "cd fleet; "+restoreNow)
	require.Regexp(t, `(?s)cp-1 may be newer than this snapshot.*ichor backup now.*the current etcd data is saved`, out)
	require.False(t, etcd.has("/registry/first"))
	kept := regexp.MustCompile(`(etcd-\S+) .*pre-restore`).FindStringSubmatch(l.run(0, "cd fleet; ichor backup list"))
	l.run(0, "cd fleet; ichor status --wait 5m; "+restoreNow+" --snapshot "+kept[1])
	require.True(t, etcd.has("/registry/first"))

	l.run(0, "cd fleet; ichor status --wait 5m")
	etcd.put("/registry/second")
	l.destroyTwo()
	commands := l.restoreRemedy()
	l.confirm(commands[0])
	l.run(0, "cd fleet; "+commands[1]+" --confirm prod --local-data-loss accepted")
	require.True(t, etcd.has("/registry/second"))
	agent.stop(syscall.SIGTERM)
}

func TestLong_Survivor_DamagedOneIsRefused(t *testing.T) {
	l := newLab(t, "127.0.250").brief()
	etcd := &restorable{world: l.world}
	etcd.put("/registry/saved")
	l.run(0, "cd fleet; ichor backup now --yes --follow")

	node := l.farm.Node("cp-1")
	require.NoError(t, node.PowerOff())
	require.NoError(t, node.DamageEtcdData())
	database := filepath.Join(node.Dir(), "EPHEMERAL", "lib", "etcd", "member", "snap", "db")
	file, err := os.ReadFile(database)
	require.NoError(t, err)
	damaged := strings.ReplaceAll(string(file), "\x0a\x0f/registry/saved", "\xff\x0f/registry/saved")
	require.NotEqual(t, string(file), damaged)
	require.NoError(t, os.WriteFile(database, []byte(damaged), 0o600))
	node.PowerOn()

	// Early in its boot, the machine does not show its data yet, and the advice is to restore a snapshot.
	l.run(0, "cd fleet; until ichor status | grep -q 'save the database of cp-1'; do sleep 1; done")
	block := endingOf(t, l.run(1, "cd fleet; "+l.restoreRemedy()[0]+" --yes"))
	require.Contains(t, block, "its drill failed")
	commands := firstRemedyIn(block)
	last := commands[len(commands)-1]
	require.Equal(t, "ichor restore --live --cluster prod --accept-no-copy", last)
	l.confirm(commands[:len(commands)-1]...)
	out := l.run(0, "cd fleet; "+last+" --confirm prod --local-data-loss accepted")
	require.Regexp(t, `(?s)Data loss:.*the etcd database of cp-1`, out)
	require.True(t, etcd.has("/registry/saved"))
}

func TestLaptop_InterruptedRestoreIsNamed(t *testing.T) {
	l := newLab(t, "127.0.251").brief()
	l.run(0, "cd fleet; ichor backup now --yes --follow")
	before := l.changes()
	interrupt := func() (name string) {
		// The snapshot stalls, so the restore is still in its first step.
		defer l.farm.Node("cp-1").Inject(talossim.Fault{Method: "EtcdSnapshot", Kind: talossim.Hang})()
		restore := l.startProcess("restore", strings.Fields(restoreNow + " --repo " + l.path("fleet"))[1:], l.env)
		l.run(0, `until grep -qs '"attempt"' $(find . -name state.json); do sleep 0.2; done`)
		restore.stop(syscall.SIGINT)
		hint := regexp.MustCompile(`(?s)still to run: operation (\S+) \(a restore.*'ichor apply'.*'ichor operation cancel (\S+) --follow'`).FindStringSubmatch(restore.log.String())
		require.NotNil(t, hint, restore.log.String())
		require.Equal(t, hint[1], hint[2])
		return hint[1]
	}

	name := interrupt()
	out := l.run(0, "cd fleet; ichor operation cancel "+name+" --yes; ichor apply --yes")
	require.Contains(t, out, "operation "+name+" does not run (Cancelled)")
	require.NotContains(t, out, "DATA LOSS")
	require.Equal(t, before, l.changes())

	name = interrupt()
	l.run(0, "cd fleet; ichor apply --yes")
	require.Contains(t, l.run(0, "cd fleet; ichor operation get "+name), "Completed")
}
