package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/talossim"
)

// loseAllMachines recreates every machine after a backup.
func (s *site) loseAllMachines() {
	s.inFleet(0, "ichor backup now --yes --follow")
	for _, m := range s.farm.Nodes() {
		require.NoError(s.t, m.PowerOff())
	}
	for _, m := range s.farm.Nodes() {
		s.recreate(m.Name())
	}
}

// recoverOnNewMachines follows the disaster guide until etcd is recovered, and returns what the recovery printed.
func (s *site) recoverOnNewMachines() string {
	const recoverCluster = "ichor restore --recover-cluster --cluster prod --confirm prod"
	for _, refused := range []string{recoverCluster, "ichor approve --yes " + s.declared("cp-1").Metadata.Name} {
		out := s.inFleet(1, refused)
		require.Contains(s.t, out, s.farm.Node("cp-1").UUID())
		require.Contains(s.t, out, "change metadata.name and spec.uuid in one commit")
	}
	var names []string
	for _, m := range s.farm.Nodes() {
		names = append(names, s.redeclare(m.Name()))
	}
	s.inFleet(0, "ichor approve --yes "+strings.Join(names, " "))
	require.NotContains(s.t, s.inFleet(0, "ichor plan --base HEAD"), "ControlPlaneOverCap")
	s.commit("Declare the new machines")
	return s.inFleet(0, recoverCluster)
}

// removeLostMachines runs the removals that the status prints.
func (s *site) removeLostMachines() {
	status := s.inFleet(0, "ichor status")
	require.NotRegexp(s.t, `(?m)^.*\btrue\b.*Unmanaged`, status, "a lost machine is not healthy")
	removals := regexp.MustCompile(`(ichor node remove \S+ --gone[^'\n]*)`).FindAllStringSubmatch(status, -1)
	require.Len(s.t, removals, len(s.farm.Nodes()))
	for _, printed := range removals {
		out := s.inFleet(0, printed[1]+" --follow --confirm "+strings.Fields(printed[1])[3])
		require.Contains(s.t, out, "that it has taken over is kept")
	}
	require.NotContains(s.t, s.converge(), "Unmanaged")
}

func newLostSite(t *testing.T, network string, machines ...string) *site {
	t.Parallel()
	s := newSite(t, siteSpec{network: network, platform: talossim.NoCloud, talos: "v1.13.6", kubernetes: "v1.35.2"}, machines...)
	s.importCluster()
	s.takeControl()
	s.loseAllMachines()
	return s
}

func TestTotalLoss_NewUUIDs(t *testing.T) {
	s := newLostSite(t, "127.0.151", "cp-1", "w-1")
	require.Contains(t, s.recoverOnNewMachines(), "run 'ichor apply'")
	s.converge()
	s.removeLostMachines()
	s.verify()
}

func TestTotalLoss_NewUUIDsAndNoState(t *testing.T) {
	s := newLostSite(t, "127.0.152", "cp-1", "w-1")
	s.run(0, "rm -r ~/.local/state/ichor")
	require.Contains(t, s.inFleet(2, "ichor restore --recover-cluster --cluster prod --confirm prod"), "or create it")
	s.run(0, "mkdir -m 700 ~/.local/state/ichor")
	require.Contains(t, s.recoverOnNewMachines(), "'ichor cluster adopt CLUSTER --follow' if the state was lost")
	// The worker's install needs a full run, and the laptop's cache remembers the lost state.
	require.Contains(t, s.inFleet(3, "ichor cluster adopt prod --follow --yes"), "with --follow=false, and then run 'ichor apply'")
	s.inFleet(0, "ichor cluster adopt prod --follow=false --yes")
	require.Contains(t, s.inFleet(1, "ichor apply --yes"), "  ichor state accept prod\n")
	s.inFleet(0, "ichor state accept prod --confirm prod")
	require.NotContains(t, s.converge(), "Unmanaged")
	require.Regexp(t, `adopt-cluster.*Completed`, s.inFleet(0, "ichor status --verbose"))
	s.verify()
}
