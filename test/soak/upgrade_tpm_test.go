package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

const tpmVolume = `apiVersion: v1alpha1
kind: UserVolumeConfig
name: data
provisioning: {diskSelector: {match: '!system_disk'}, minSize: 1GiB}
encryption: {provider: luks2, keys: [{slot: 0, tpm: {}}]}
`

func TestUpgrade_FailedTPMVolumeKeepsMachineRunning(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m := s.machine("cp-1")
		s.locked(func() { m.DataDiskDead = true })
		s.sleep(5 * time.Minute)
		s.bump("v1.14.9", "v1.36.2")
		s.awaitCluster("volume u-data is not ready .* has a TPM key, so Talos v1.14.9 would start no container")
		require.Empty(s.t, s.calls("install"))

		s.commit("")
		s.awaitReady()
		require.Equal(s.t, "v1.14.9", s.each(func(m *model.Machine) string { return m.Version }))
	}, booting("v1.14.8", "v1.36.2", "v1.13"), func(s *scenario) { s.fleet.bad["clusters/prod/all.yaml"] = tpmVolume })
}
