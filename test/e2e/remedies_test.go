package e2e

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
	simulated "ichor.maesh.dev/test/talossim/world"
)

// endingOf returns the block with which a failed command ends.
func endingOf(t *testing.T, out string) string {
	t.Log(out)
	_, block, found := strings.Cut(out, "\nichor: ")
	require.True(t, found)
	return "ichor: " + block
}

// paste runs commands at a terminal, and confirms whatever they ask. One may stop for the next.
func (l laptop) paste(commands []string) {
	require.NotEmpty(l.t, commands)
	for _, command := range commands {
		answer := "y"
		if strings.HasPrefix(command, "ichor restore") || strings.HasPrefix(command, "ichor cluster bootstrap") {
			answer = "prod"
		}
		l.t.Log(command, "\n", l.typed(0, "cd fleet; "+command+" || true", answer))
	}
}

// firstRemedyIn returns the commands of the first remedy in a block.
func firstRemedyIn(block string) (commands []string) {
	_, first, _ := strings.Cut(block, "  remedy: ")
	first, _, _ = strings.Cut(first, "  or: ")
	if _, shared, found := strings.Cut(block, "  after a change in Git"); found && strings.Contains(first, " revert ") {
		first += "\n" + shared
	}
	for _, match := range regexp.MustCompile(`(?m)^ {6}(.*)`).FindAllStringSubmatch(first, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

func TestLong_FailureEndsWithOneBlock(t *testing.T) {
	l := newLab(t, "127.0.195").brief()
	block := endingOf(t, l.run(1, `cd fleet; echo '  patches: {controlPlane: [{inline: {cluster: {apiServer: {extraArgs: {event-tttl: 4h}}}}}]}' >> clusters/prod/cluster.yaml
git add -A; git commit -qm 'Add a flag'; ichor apply --yes`))
	l.shown("README.md#A bad config is rolled back", block)
	require.Regexp(t, `(?s)log of kube-apiserver on cp-1:.*\| [^\n]*--event-tttl`, block)
	require.Contains(t, l.run(0, "cat "+regexp.MustCompile(`full log: (.*)`).FindStringSubmatch(block)[1]), "--event-tttl")
	l.paste(firstRemedyIn(block))
	l.run(0, "cd fleet; ichor status --commit HEAD")

	l.run(0, "cd fleet; ichor backup now --yes --follow")
	l.farm.SetImage(":v1.13.7", simulated.Image{Fault: simulated.NeverReady})
	out := l.run(1, `cd fleet; sed -i 's/talosVersion: .*/talosVersion: v1.13.7/' clusters/prod/cluster.yaml; git commit -qam Upgrade; ichor apply --yes`)
	block = endingOf(t, out)
	l.shown("docs/upgrades.md#When an upgrade stops", block)
	rows := 0
	for line := range strings.Lines(block) {
		if !strings.HasPrefix(strings.TrimSpace(line), "|") {
			rows += (len(line) + 78) / 80
		}
	}
	require.LessOrEqual(t, rows, 20)
	require.Equal(t, 1, strings.Count(block, "KubeletNotReady"))
	require.Equal(t, 1, strings.Count(l.run(1, "cd fleet; ichor status"), "KubeletNotReady"))
	require.Contains(t, block, "still works: 1 of 2 machines, 1 of 1 etcd member")
	l.paste(firstRemedyIn(block))
	require.Contains(t, l.run(0, "cd fleet; ichor status --commit HEAD"), "Healthy: 2 of 2")
}

func TestLong_RemedyForANewDiskInTheOnlyControlPlane(t *testing.T) {
	tier.Program(t, "talosctl")
	l := newLab(t, "127.0.196").brief()
	loseDiskAndRecover := func() {
		l.run(0, `cd fleet; ichor backup now --yes --follow
talosctl --talosconfig ../talosconfig -e 127.0.196.1 -n 127.0.196.1 reset --graceful=false --reboot --wait=false --system-labels-to-wipe STATE,EPHEMERAL
until ichor status | grep -q 'cp-1 .* NeedsApproval'; do sleep 1; done`)
		var status struct {
			Clusters []struct {
				Problems []struct {
					Remedies []struct{ Steps []struct{ Command []string } }
				}
			}
		}
		require.NoError(t, json.Unmarshal([]byte(l.run(1, "cd fleet; ichor status -o json")), &status))
		var commands []string
		for _, step := range status.Clusters[0].Problems[0].Remedies[0].Steps {
			commands = append(commands, strings.Join(step.Command, " "))
		}
		require.Contains(t, commands, "ichor restore --recover-cluster --cluster prod")
		l.paste(commands)
		require.Contains(t, l.run(0, "cd fleet; ichor status --wait 3m"), "Healthy: 2 of 2")
	}
	l.run(0, "cd fleet; ichor talosconfig prod --role admin --out ../talosconfig")
	loseDiskAndRecover()
	l.startProcess("agent", []string{"agent", "--listen", "none", "--log-format", "json", "--interval", "1s"}, l.env).awaitSaying(0, `"held":true`)
	loseDiskAndRecover()

	l.run(0, "cd fleet; echo '  bogus: 1' >> clusters/prod/cluster.yaml; git commit -qam typo; ichor backup now --yes --follow")
}
