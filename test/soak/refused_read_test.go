package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestRefusedRead_ConfirmsNoChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		const refusal = "os:reader cannot read StaticPods.kubernetes.talos.dev: not authorized"
		s.locked(func() {
			s.machine("cp-1").Misread = func(o *talos.Observation) {
				o.Refused = refusal
				o.StaticPods = []talos.StaticPod{{Name: "kube-apiserver"}}
			}
		})
		s.awaitStatus("cp-1", "^HealthUnknown: .*"+refusal)
		before := len(s.hosts[0].process.log.String())
		s.commit("machine: {sysctls: {soak.unknown: '1'}}")
		s.sleep(time.Hour)
		s.locked(func() {
			require.False(s.t, s.machine("cp-1").Persistent.Has("soak.unknown"))
			require.Zero(s.t, s.w.calls["Reboot"])
		})
		require.NotContains(s.t, s.hosts[0].process.log.String()[before:], "has not started")
	}, unreported)
}

func TestUnhealthyMachine_ConfirmsNoChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		worker := s.machine("w-1")
		s.locked(func() { worker.Unmet = "services: ext-backup not running" })
		s.sleep(5 * time.Minute)
		s.commit("machine: {sysctls: {soak.unhealthy: '1'}}")
		s.awaitStatus("w-1", "^RolloutStopped: .*not healthy before it either, .*ext-backup not running")
		s.locked(func() { require.False(s.t, worker.Persistent.Has("soak.unhealthy")) })
	}, unreported)
}
