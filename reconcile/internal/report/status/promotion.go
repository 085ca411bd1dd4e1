package status

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/problem/reason"
	"ichor.maesh.dev/statefile"
)

// Soaking reports whether the time that passes in a state counts towards a promotion. A machine
// that Ichor is changing does not degrade the cluster, but it has not shown that it works either.
func Soaking(s *statefile.State) bool {
	c := StatusOf(s, nil)
	return c.Health.Status == reason.HealthHealthy && c.Sync.Result != statefile.ResultFailure && !checksWorkloads(s) &&
		!slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.member() && !m.Healthy })
}

// CommitFailure describes the failure of a cluster's newest commit, or returns "".
func CommitFailure(s *statefile.State) string {
	if sync := StatusOf(s, nil).Sync; sync.Result == statefile.ResultFailure {
		return fmt.Sprintf("its commit %.12s has failed with %s", sync.Attempted.Hash, sync.Reason)
	}
	return ""
}

// checksWorkloads reports whether the workloads have yet to show that a change did them no harm.
func checksWorkloads(s *statefile.State) bool {
	if s.Trial == nil {
		return len(s.Workloads) > 0
	}
	return s.Trial.Phase != statefile.TrialWaiting || len(s.Trial.Findings) > 0
}
