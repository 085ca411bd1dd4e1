package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func TestUpgrade_RebootMode(t *testing.T) {
	t.Parallel()
	for call, versions := range map[string][2]string{"install": {"v1.13.6", "v1.13.7"}, "legacy-upgrade": {"v1.12.6", "v1.12.7"}} {
		for mode, firmware := range map[string]bool{"": true, "powercycle": true, "kexec": false, "default": false} {
			t.Run(call+"/"+mode, func(t *testing.T) {
				play(t, 1, 1, func(s *scenario) {
					s.breakImage(":"+versions[1], model.ImageOnlyKexec)
					s.bump(versions[1], "v1.35.2")
					if !firmware {
						s.awaitUpgraded()
						return
					}
					s.awaitCluster("^UpgradeStopped: .*cp-1 is unreachable")
					require.Equal(s.t, []string{"cp-1"}, s.calls(call))
				}, startingAt(versions[0], "v1.35.2"), func(s *scenario) {
					if mode != "" {
						s.cluster.rollout = "rebootMode: " + mode
					}
				})
			})
		}
	}
}

func TestUpgrade_SignedRebootsThroughTheFirmware(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageOnlyKexec)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("UpgradePending")
		op := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(op.Message), "cp-1 is unreachable")
	}, withReboots("manual"))
}
