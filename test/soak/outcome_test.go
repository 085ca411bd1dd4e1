package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// read returns the status as 'ichor status --commit' reads it from the store.
func (s *scenario) read() *status.ClusterStatus {
	reader := status.StatusReader{Store: s.w.store, History: true, Sealer: func(string) (*statefile.Sealer, error) { return s.cluster.c.keys.Sealer, nil }}
	status, err := reader.Read(s.t.Context(), []string{"prod"})
	require.NoError(s.t, err)
	return &status.Clusters[0]
}

// settled waits for the first outcome of a commit that is not pending, and returns it with each
// ill health that was reported meanwhile.
func (s *scenario) settled(commit string) (outcome clusterstate.CommitOutcome, unhealthy []status.Health) {
	s.t.Helper()
	require.True(s.t, s.until(2*time.Hour, func() bool {
		c := s.read()
		if outcome = c.OutcomeOf(commit); c.Health.Status != "Healthy" {
			unhealthy = append(unhealthy, c.Health)
		}
		return outcome.Result != clusterstate.ResultPending
	}), "it stays %v", outcome)
	return outcome, unhealthy
}

// results returns the history's results, oldest first, once the agent has stored them.
func (s *scenario) results() string {
	s.sleep(2 * time.Minute)
	var results []string
	for _, e := range s.read().History {
		results = append(results, strings.TrimSpace(fmt.Sprint(e.Upgrade, " ", e.Result, " ", e.Reason)))
	}
	return strings.Join(results, "; ")
}

func TestOutcome_RolloutIsHealthyAndSucceedsOnTheNodes(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.pushReboot()
		outcome, unhealthy := s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultSuccess, outcome.Result)
		require.Empty(s.t, s.unsettled())
		require.Empty(s.t, unhealthy)

		s.die("w-2")
		s.sleep(3 * time.Minute)
		c := s.read()
		require.Equal(s.t, status.Health{Status: "Degraded", Message: "4 of 5 machines are healthy; not healthy: w-2 (Unreachable)"}, c.Health)
		require.Equal(s.t, clusterstate.ResultSuccess, c.Sync.Result, "a later fault does not fail the commit")
	})
}

func TestOutcome_RolledBackCommitFails(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		good := s.w.git.Tip()
		s.cluster.spoiled = model.FlagStopsAPIServer
		s.push("a mistyped flag")
		bad := s.w.git.Tip()
		outcome, _ := s.settled(bad)
		require.Equal(s.t, "RolloutStopped", outcome.Reason)
		sync := s.read().Sync
		require.NotNil(s.t, sync.LastSuccessful, s.results())
		require.Equal(s.t, []string{bad, "a mistyped flag", good}, []string{sync.Attempted.Hash, sync.Attempted.Subject, sync.LastSuccessful.Hash})

		s.cluster.spoiled = ""
		s.push("the revert")
		outcome, _ = s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultSuccess, outcome.Result)
		require.Equal(s.t, "success; failure RolloutStopped; success", s.results())
		require.Equal(s.t, clusterstate.ResultFailure, s.read().OutcomeOf(bad).Result)
	})
}

func TestOutcome_RefusedSupersededAndUnrelatedCommits(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.pushBad()
		outcome, _ := s.settled(s.w.git.Tip())
		require.Equal(s.t, "RevisionRefused", outcome.Reason)
		s.push("the revert")
		s.settled(s.w.git.Tip())

		s.pushReboot()
		staged := s.w.git.Tip()
		s.awaitStatus("cp-1", "^RebootRequired")
		require.Equal(s.t, clusterstate.ResultPending, s.read().OutcomeOf(staged).Result)
		s.cluster.reboots = "automatic"
		s.push("automatic reboots")
		outcome, _ = s.settled(staged)
		require.Equal(s.t, clusterstate.ResultSuperseded, outcome.Result)
		s.settled(s.w.git.Tip())

		s.fleet.bad["README.md"] = "A fleet."
		s.push("a readme")
		outcome, _ = s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultSuccess, outcome.Result)
		require.Equal(s.t, "success; failure RevisionRefused; success; superseded; success", s.results())
	}, manualReboots)
}

func TestOutcome_Upgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.breakImage(":v1.13.8", model.ImageMissing)
		s.bump("v1.13.8", "v1.36.2")
		outcome, _ := s.settled(s.w.git.Tip())
		require.Equal(s.t, "ImagePullFailed", outcome.Reason)
		s.bump("v1.13.7", "v1.36.3")
		outcome, _ = s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultSuccess, outcome.Result)
		require.Empty(s.t, s.each(s.cluster.behind))
		require.Equal(s.t, "success; failure ImagePullFailed; Talos v1.13.8, Kubernetes v1.36.2 failure ImagePullFailed; "+
			"success; Talos v1.13.7, Kubernetes v1.36.3 success", s.results())

		s.bump("v1.13.6", "v1.36.3")
		s.sleep(10 * time.Minute)
		sync := s.read().Sync
		require.Equal(s.t, "pending Ahead", fmt.Sprint(sync.Result, " ", sync.Reason), "the nodes do not show a lower version")
	})
}

// killAtHistoryWrite makes the running agent die at its nth point around a write of the history.
func (s *scenario) killAtHistoryWrite(n int) *process {
	p := s.hosts[0].process
	var count func(string)
	count = func(point string) {
		if strings.HasSuffix(point, "put prod/history.json") {
			if n--; n == 0 {
				p.kill(point)
				return
			}
		}
		p.after(1, count)
	}
	p.after(1, count)
	return p
}

func TestOutcome_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "the history of a commit", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 0, func(s *scenario) {
			s.sleep(time.Minute)
			first := s.killAtHistoryWrite(n)
			s.pushLive()
			s.settled(s.w.git.Tip())
			require.Equal(s.t, "success; success", s.results())
			killed = first.isDead()
			require.True(s.t, killed || n > 4, "the crash points were not reached")
		})
		return killed
	})
}
