package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

func TestNextBoot_NoUpgradeOverrideBootsAWrongSubnet(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--allow-downgrade", "--skip-gates"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.setSchematic(model.Schematic{KernelArgs: []string{"quiet"}})
				s.fleet.bad["clusters/prod/all.yaml"] = s.cluster.patch() + "  kubelet: {nodeIP: {validSubnets: [10.50.0.0/24]}}\n" + dhcpPatch
				s.push("a schematic, a link and a wrong subnet")
				s.sleep(15 * time.Minute)
				s.typed("ichor node upgrade w-1 --cluster prod " + flag)
				s.sleep(15 * time.Minute)
				require.Empty(s.t, s.calls("reboot"))
			}, unreported)
		})
	}
}

func TestNextBoot_DowngradeKeepsTheGuard(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		upgradeTalos(s)
		s.awaitUpgraded()
		s.inheritNodeIPMistake()
		s.bump("v1.13.6", "v1.36.2")
		s.sleep(5 * time.Minute)
		before := len(s.calls("reboot"))
		s.signUpgrade(s.cluster, "w-1", "    allowDowngrade: true\n")
		s.sleep(15 * time.Minute)
		require.Len(s.t, s.calls("reboot"), before)
	}, unreported)
}
