package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

// A revert of the correction alone would bring the first mistake back.
func TestAdvice_RevertIncludesTheMistakeBehindAFailedCorrection(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.commit("machine: {sysctl: {vm.swappiness: '1'}}")
		typo := s.w.git.Tip()
		s.requireVerdict(clusterstate.ResultFailure, "RevisionRefused")
		s.commit("machine: {sysctlz: {vm.swappiness: '1'}}")
		correction := s.w.git.Tip()
		s.sleep(3 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), correction[:12]+" "+typo[:12])
	}, unreported)
}
