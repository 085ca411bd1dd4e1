package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// row returns the history's entry of a commit, or nil.
func (s *scenario) row(commit string) *clusterstate.HistoryEntry {
	return xslices.Find(s.read().History, func(e clusterstate.HistoryEntry) bool { return e.Hash == commit && e.Upgrade == "" })
}

// pushAs pushes the fleet as an author, and returns the commit.
func (s *scenario) pushAs(author, subject string) string {
	s.w.author = author
	s.push(subject)
	s.w.author = ""
	return s.w.git.Tip()
}

func TestHistory_HasARowForEachCommitOfAPush(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		const secret = "n0t-for-the-history"
		s.cluster.live = 7
		first := s.pushAs("bob", "raise the limit")
		s.patchOnly(sysctl(swappiness), "w-1")
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad["clusters/prod/private.yaml.age"] = s.keys.key.Encrypt("machine: {nodeAnnotations: {example.com/licence: " + secret + "}}\n")
		s.fleet.bad[file] = strings.Replace(s.fleet.bad[file], "pool.yaml}", "pool.yaml}, {file: ../private.yaml.age}", 1)
		second := s.pushAs("alice", "tune w-1")
		s.fleet.bad["README.md"] = "A fleet."
		tip := s.pushAs("carol", "a readme")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.sleep(time.Minute)

		require.Nil(s.t, s.row(tip))
		require.Equal(s.t, "bob landed", s.row(first).Author+" "+s.row(first).Verdict())
		require.Equal(s.t, s.row(second).FinishedAt, s.row(first).LandedAt)
		require.Equal(s.t, []string{"machines: cp-1, w-1", "cluster.apiServer.extraArgs.event-ttl: 4h (was 1h)", "machine.sysctls.vm.max_map_count: 7"}, s.row(first).Changes.Lines())
		require.Equal(s.t, "alice success w-1", s.row(second).Author+" "+s.row(second).Verdict()+" "+s.row(second).Changes.Machines)
		require.Len(s.t, s.row(second).Changes.Settings, 2)
		require.NotContains(s.t, strings.Join(s.row(second).Changes.Settings, "\n"), secret)
		require.NotEqual(s.t, clusterstate.ResultFailure, s.read().OutcomeOf(first).Result)
	}, unreported)
}

func TestHistory_NamesTheRefusedCommitAndNotTheTip(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.commit("machine: {sysctl: {vm.swappiness: '1'}}")
		typo := s.w.git.Tip()
		for _, text := range []string{"A fleet.", "Our fleet."} {
			s.fleet.bad["README.md"] = text
			tip := s.pushAs("bob", "a readme")
			s.requireVerdict(clusterstate.ResultFailure, "RevisionRefused")
			s.sleep(time.Minute)
			require.Nil(s.t, s.row(tip))
			require.Equal(s.t, tip, s.row(typo).Tip)
			require.Equal(s.t, typo, s.read().Sync.Failed.Hash)
			require.Contains(s.t, s.shownRemedies(), "git revert --no-edit -m 1 "+typo[:12])
		}
		s.commit("")
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.Equal(s.t, "success; failure RevisionRefused; success", s.results())
	}, unreported)
}

func TestHistory_BlamesNoCommitThatChangedNoMachine(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.sleep(5 * time.Minute)
		s.locked(func() { s.machine("w-1").HurtsWith = swappiness })
		s.patchOnly(sysctl(swappiness), "w-1")
		change := s.pushAs("alice", "tune w-1")
		s.cluster.addRollout(`freezes: [{from: "2030-12-24T00:00:00Z", to: "2031-01-02T00:00:00Z"}]`)
		freeze := s.pushAs("bob", "holiday freeze")
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		bump := s.pushAs("bob", "a version that waits for staging")
		s.requireRegressed()

		c := s.read()
		require.Equal(s.t, change, c.Sync.Held.Hash)
		require.Contains(s.t, c.Problems[0].Title, change[:12])
		require.Contains(s.t, c.Problems[0].Cause, "commit "+change[:12])
		require.Contains(s.t, c.Problems[0].Remedy, `"tune w-1" (by alice) with 'git revert --no-edit -m 1 `+change[:12]+"'")
		require.Equal(s.t, []string{"failure", "landed", "pending"}, []string{s.row(change).Verdict(), s.row(freeze).Verdict(), s.row(bump).Verdict()})
		require.NotNil(s.t, s.row(change).Hold)
		require.Equal(s.t, []string{"machines: none", "spec.rollout.freezes is changed"}, s.row(freeze).Changes.Lines())
		require.Equal(s.t, []string{"to Talos v1.13.7"}, s.row(bump).Changes.Upgrade)

		s.acceptDamage(s.cluster, valueToAccept(c.Problems[0].Remedy))
		require.True(s.t, s.until(30*time.Minute, func() bool { return s.row(change).Verdict() == "landed" }), "the change does not wait for the version")
		require.Zero(s.t, s.row(bump).LandedAt)
	}, withPlugins, unreported)
}

func TestHistory_HoldRevertsOnlyWhatItsMachineGot(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.fleet.bad["clusters/prod/controlplane.yaml"] = sysctl(swappiness)
		other := s.pushAs("bob", "tune the control planes")
		s.awaitCallTo("config-try", "cp-1")
		s.patchOnly(sysctl(model.SettingCrashesPods), s.workerNames()...)
		harmful := s.pushAs("alice", "tune the workers")
		require.Contains(s.t, s.requireRegressed(), "'git revert --no-edit -m 1 "+harmful[:12]+"'")
		require.NotContains(s.t, s.shownRemedies(), other[:12])
		require.NotEqual(s.t, clusterstate.ResultFailure, s.row(other).Result)
	}, unreported)
}

func TestHistory_FailedRolloutNamesItsCommit(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.notices(time.Minute)
		s.fleet.bad["clusters/prod/controlplane.yaml"] = sysctl(swappiness)
		other := s.pushAs("bob", "tune the control planes")
		s.patchOnly(sysctl(model.SettingLocksOut), "w-1")
		faulty := s.pushAs("alice", "tune w-1")
		s.signBackup()
		s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
		s.sleep(20 * time.Minute)

		require.Equal(s.t, faulty, s.read().Sync.Failed.Hash)
		require.Equal(s.t, clusterstate.ResultFailure, s.row(faulty).Result)
		require.NotEqual(s.t, clusterstate.ResultFailure, s.row(other).Result)
		remedies := s.shownRemedies()
		require.Contains(s.t, remedies, "'git revert --no-edit -m 1 "+faulty[:12]+"'")
		require.NotContains(s.t, remedies, other[:12])
		require.NotContains(s.t, remedies, "workloads.ignore")
		require.NotContains(s.t, remedies, "correct it")
		titles, _ := s.notices(0)
		require.Contains(s.t, titles, "prod: commit "+faulty[:12]+" failed (RolloutStopped)")
	}, withBackups, unreported)
}

func TestHistory_FailedPullRevertsTheVersion(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageMissing)
		s.bump("v1.13.7", "v1.36.2")
		bump := s.w.git.Tip()
		s.pushLive()
		s.requireVerdict(clusterstate.ResultFailure, "ImagePullFailed")
		s.sleep(time.Minute)
		require.Contains(s.t, s.shownRemedies(), "'git revert --no-edit -m 1 "+bump[:12]+"'")
		upgrade := xslices.Find(s.read().History, func(e clusterstate.HistoryEntry) bool { return e.Upgrade != "" })
		require.Equal(s.t, bump+" to Talos v1.13.7", upgrade.Hash+" "+upgrade.DescribeUpgrade())
	}, unreported)
}

func TestHistory_NamesAnAddedExtension(t *testing.T) {
	tryChange(t, 1, func(s *scenario) {
		const file = "clusters/prod/cluster.yaml"
		s.fleet.bad["clusters/prod/schematic.yaml"] = "customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}}\n"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "install: {", "install: {schematic: {file: schematic.yaml}, ", 1)
		s.push("storage")
		var upgrade *clusterstate.HistoryEntry
		require.True(s.t, s.until(10*time.Minute, func() bool {
			upgrade = xslices.Find(s.read().History, func(e clusterstate.HistoryEntry) bool { return e.Upgrade != "" })
			return upgrade != nil
		}), s.read().Sync.Message)
		require.Equal(s.t, "to add the extension siderolabs/iscsi-tools", upgrade.DescribeUpgrade())
	}, unreported)
}

func TestOutcome_RevertedCommitIsNoSuccess(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(*scenario){
		"in the same push": func(*scenario) {},
		"while it waits":   func(s *scenario) { s.awaitStatus("cp-1", "^RebootRequired") },
		"after another": func(s *scenario) {
			s.awaitStatus("cp-1", "^RebootRequired")
			s.fleet.bad["clusters/prod/controlplane.yaml"] = sysctl(swappiness)
			s.push("another change")
			s.sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 0, func(s *scenario) {
				s.sleep(time.Minute)
				s.pushReboot()
				first := s.w.git.Tip()
				wait(s)
				s.cluster.reboot = 0
				s.push("the revert")
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.sleep(10 * time.Second)
				outcome := s.read().OutcomeOf(first)
				require.Equal(s.t, "failure Reverted", string(outcome.Result)+" "+outcome.Reason)
				require.Zero(s.t, s.row(first).LandedAt)
			}, manualReboots)
		})
	}
}
