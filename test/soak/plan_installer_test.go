package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestLivePlan_AdvisesAnUpgradeOnlyForGRUB(t *testing.T) {
	t.Parallel()
	const arguments = "machine: {install: {extraKernelArgs: [quiet], grubUseUKICmdline: false}}\n"
	play(t, 3, 0, func(s *scenario) {
		planned := func(patch string) (systemdBoot, grub plan.Machine) {
			base, _ := schema.Load(s.fleet.tree(), []string{"."})
			s.fleet.bad["clusters/prod/controlplane.yaml"] = patch
			machines := s.livePlan(base).Clusters[0].Machines
			return machines[1], machines[2]
		}
		systemdBoot, grub := planned(arguments)
		require.Empty(s.t, systemdBoot.AtUpgrade)
		require.Contains(s.t, systemdBoot.Never, "has no effect with systemd-boot")
		require.Contains(s.t, grub.AtUpgrade, "'ichor node upgrade cp-3'")
		require.Empty(s.t, grub.Never)

		s.push("kernel arguments")
		s.sleep(15 * time.Minute)
		systemdBoot, _ = planned("machine: {}\n")
		require.Equal(s.t, plan.OutcomeLive, systemdBoot.Outcome)
		s.push("no kernel arguments")
		s.requireResult(clusterstate.ResultSuccess)
	}, func(s *scenario) {
		for _, m := range s.cluster.c.Machines {
			m.SDBoot = m.Name == "cp-2"
		}
	}, unreported)
}
