package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	simulated "ichor.maesh.dev/test/talossim/world"
)

func TestLong_FailedUpgradeHasAWayBack(t *testing.T) {
	l := newLab(t, "127.0.167").brief()
	cp := l.farm.Node("cp-1")
	boots := cp.Boots()

	l.farm.SetImage(":v1.13.7", simulated.Image{Fault: simulated.Missing})
	block := endingOf(t, l.run(1, `cd fleet; sed -i 's/talosVersion: .*/talosVersion: v1.13.7/' clusters/prod/cluster.yaml
echo '  patches: {all: [{inline: {machine: {files: [{path: /var/etc/new, op: create, permissions: 420, content: new}]}}}]}' >> clusters/prod/cluster.yaml
git commit -qam Upgrade; ichor apply --yes`))
	require.Regexp(t, `(?s)ImagePullFailed.*not\s+found.*let the config go first`, block)
	require.Equal(t, boots, cp.Boots(), "a failed pull reboots nothing")

	l.farm.SetImage(":v1.13.7", simulated.Image{Fault: simulated.Unbootable})
	atConsole := make(chan error, 1)
	go func() {
		for cp.TalosVersion() != "v1.13.7" && t.Context().Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
		atConsole <- cp.BootOtherEntry(false)
	}()
	block = endingOf(t, l.run(1, "cd fleet; ichor apply --yes"))
	require.NoError(t, <-atConsole)
	require.Regexp(t, `(?s)previous\s+image.*new\s+config`, block)

	boots = cp.Boots()
	l.paste(firstRemedyIn(block))
	require.Equal(t, boots, cp.Boots(), "the revert's reboot would start the broken system")
	require.Regexp(t, `(?s)"Talos\s+\(v1.13.6\)"\s+\(not\s+a\s+"Reset".*Shift\+D`, l.run(0, "cd fleet; ichor status || true"))

	require.NoError(t, cp.BootOtherEntry(true))
	out := l.run(0, "cd fleet; for try in $(seq 20); do ichor apply --yes && break; sleep 1; done; ichor status --commit HEAD")
	require.Contains(t, out, "Healthy: 2 of 2")
	require.NotContains(t, l.run(0, "cd fleet; ichor status"), "BootEntryUnknown")
	require.Equal(t, boots+1, cp.Boots())
}
