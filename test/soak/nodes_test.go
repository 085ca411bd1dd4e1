package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
)

func TestNodes_PressureIsAProblemAndNoRoom(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-2").Node.Pressure = []string{"DiskPressure"} })
		require.Equal(t, "Degraded NodePressure", s.problems())
		s.bump("v1.13.7", "v1.36.2")
		s.sleep(20 * time.Minute)
		require.NotContains(t, s.calls("cordon"), "w-1")

		s.locked(func() { s.machine("w-2").Node.Pressure = nil })
		s.awaitUpgraded()
		require.Equal(t, "Healthy", s.problems())
	}, unreported, func(s *scenario) { s.cluster.dedicated = true })
}

func TestNodes_OutsideGit(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			s.cluster.c.OtherNodes = []kube.Node{
				{Name: "auto-1", UID: "1", SystemUUID: "abc", Ready: fact.Yes, Addresses: []string{"auto-1", "10.0.1.99"}, KubeletVersion: "v1.32.0"},
				{Name: "earlier-name", UID: "2", SystemUUID: s.machine("cp-1").UUID},
			}
		})
		const named = `(?m)manage them: auto-1 \(10.0.1.99, UUID abc, kubelet v1.32.0\)$`
		require.Equal(t, "Healthy", s.problems())
		require.Regexp(t, named, s.conditions())
		require.Regexp(t, named, s.liveNotes())

		s.bump("v1.13.6", "v1.36.2")
		s.awaitCluster("^VersionGap: .*auto-1 is not in Git")
		s.locked(func() { s.cluster.c.OtherNodes = nil })
		s.awaitUpgraded()
		require.Empty(t, s.conditions())
	}, unreported, startingAt("v1.13.6", "v1.35.2"))
}

func TestNodes_NewAddress(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() {
			for name, address := range map[string]string{"w-1": "10.0.1.57", "w-2": s.machine("w-1").IP} {
				s.machine(name).IP = address
				s.machine(name).Node.Addresses = []string{address}
			}
		})
		s.awaitStatus("w-1", "^WrongMachine: .* it is w-2 and not w-1.*its Node is Ready at 10.0.1.57")
		s.awaitStatus("w-2", "^Unreachable: .*its Node is Ready at 10.0.1.12; .* to that address; behind NAT, check the forwarding instead$")
		s.push("the new addresses")
		s.awaitReady()
	}, unreported)
}

func TestDrain_SignedSkipTakesOver(t *testing.T) {
	t.Parallel()
	for action, change := range map[string]func(*scenario){
		"upgrade": func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		"reboot":  func(s *scenario) { s.changeAtBoot(s.cluster) },
	} {
		t.Run(action, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.holdDrain("w-1")
				change(s)
				s.awaitStatus("w-1", "budget shop/web")
				s.promptly(s.typed("ichor node " + action + " w-1 --skip-drain"))
				s.requireSuccess()
				require.ElementsMatch(t, []string{"cp-1", "w-1", "w-2"}, s.calls("reboot"))
				require.Empty(t, s.each(cordonOf))
			})
		})
	}
}

func TestNodes_PressureDoesNotBypassABudget(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.holdDrain("cp-1")
		s.locked(func() { s.machine("w-1").Node.Pressure = []string{"MemoryPressure"} })
		s.bump("v1.13.7", "v1.36.2")
		s.sleep(15 * time.Minute)
		require.NotContains(t, s.calls("reboot"), "cp-1")
	}, unreported)
}
