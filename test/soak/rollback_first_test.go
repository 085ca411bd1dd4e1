package soak

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/crashmatrix"
)

// These scenarios break a machine with a config, and push a second commit before Ichor has repaired it.

// breakingConfig is a commit that breaks one machine of a cluster with one control plane and one worker.
type breakingConfig struct {
	victim, setting string
	patch           func(setting string) string
	// upgrades is set if the commit also has a new Talos version.
	upgrades bool
}

var breakingConfigs = map[string]breakingConfig{
	"live, control plane":    {"cp-1", model.FlagStopsAPIServer, apiServerFlag, false},
	"live, worker":           {"w-1", model.FlagStopsKubelet, kubeletArg, false},
	"reboot, control plane":  {"cp-1", model.SettingStopsBoot, fileWith, false},
	"reboot, worker":         {"w-1", model.SettingStopsBoot, fileWith, false},
	"upgrade, control plane": {"cp-1", model.SettingStopsBoot, fileWith, true},
	"upgrade, worker":        {"w-1", model.SettingStopsBoot, fileWith, true},
}

func kubeletArg(name string) string { return "machine: {kubelet: {extraArgs: {" + name + ": '1'}}}" }

// secondCommit follows a breaking config.
type secondCommit struct {
	push    func(*brokenMachine)
	repairs bool
}

var secondCommits = map[string]secondCommit{
	"unrelated": {func(b *brokenMachine) { b.pushLive() }, false},
	"wrong fix": {func(b *brokenMachine) { b.commitSetting("again-" + b.setting) }, false},
	"right fix": {func(b *brokenMachine) { b.commitSetting("valid") }, true},
	"revert":    {func(b *brokenMachine) { b.commit("") }, true},
}

// brokenMachine follows the machine that a breaking config reaches.
type brokenMachine struct {
	*scenario
	breakingConfig
	// working and broken are the digests of its configs before and with the breaking commit.
	working, broken string
	// returned is set once the machine has run its working config again.
	returned bool
}

// commitBreaking pushes the config. From then on, the scenario fails if the machine is sent a newer
// config before it has returned to the one that worked, or if the status advises a wipe or a restore.
func (s *scenario) commitBreaking(c breakingConfig) *brokenMachine {
	b := &brokenMachine{scenario: s, breakingConfig: c}
	s.locked(func() {
		b.working = s.machine(c.victim).Active.Digest
		s.w.hand = func(ctx context.Context, _ *session, call taken, send func(context.Context) error) error {
			s.locked(func() { b.checkCall(call) })
			return send(ctx)
		}
	})
	go s.forbidWipeAdvice()
	if c.upgrades {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
	}
	b.commitSetting(c.setting)
	return b
}

func (b *brokenMachine) commitSetting(setting string) {
	clear(b.fleet.bad)
	b.patchOnly(b.patch(setting), b.victim)
	b.push("set " + setting)
}

func (b *brokenMachine) checkCall(call taken) {
	m := call.Machine
	if m == nil || m.Name != b.victim || call.Config == nil || b.returned {
		return
	}
	switch {
	case b.broken == "":
		b.broken = call.Config.Digest
	case call.Config.Digest == b.broken, call.Config.Digest == b.working:
	case m.Active.Digest == b.working:
		b.returned = true
	default:
		b.w.monitor.breach("%s gets a newer config before it has returned to the one that worked", m.Name)
	}
}

// forbidWipeAdvice reads the status until the scenario ends.
func (s *scenario) forbidWipeAdvice() {
	for {
		select {
		case <-s.stopping:
			return
		case <-time.After(20 * time.Second):
		}
		if text := s.shownRemedies(); wipeAdvice.MatchString(text) {
			s.locked(func() { s.w.monitor.breach("the status advises a wipe or a restore: %s", text) })
			return
		}
	}
}

var wipeAdvice = regexp.MustCompile(`ichor restore|--wipe|talosctl .*reset`)

// awaitArrival returns as soon as the machine runs the breaking config, or reboots into it.
func (b *brokenMachine) awaitArrival() {
	for start, arrived := time.Now(), false; !arrived; time.Sleep(time.Second) {
		require.Less(b.t, time.Since(start), time.Hour, "the config does not arrive")
		b.locked(func() {
			m := b.machine(b.victim)
			arrived = m.Active.Has(b.setting) || m.Persistent.Has(b.setting) && m.DownBy != ""
		})
	}
}

// awaitComparison waits until the agent has compared the machine with the newest commit. While a machine
// reboots, Ichor cannot tell whether that commit still has its failed config.
func (b *brokenMachine) awaitComparison() {
	b.await("a response", func(*clusterstate.State) bool {
		m := b.machine(b.victim)
		return m.Answers() && m.DownBy == ""
	})
	b.sleep(20 * time.Second)
}

// requireWorking checks that the machine is healthy, and has neither the breaking setting nor its wrong fix.
func (b *brokenMachine) requireWorking() {
	b.t.Helper()
	require.Empty(b.t, b.having(b.setting))
	require.Empty(b.t, b.having("again-"+b.setting))
	b.locked(func() { require.Empty(b.t, b.machine(b.victim).NotReady()) })
}

// After a reboot, the delays end before Ichor has seen the failure, while it watches that, and during the rollback.
var secondCommitDelays = []time.Duration{0, 5 * time.Minute, 11 * time.Minute}

// forEachSecondCommit runs a test for each breaking config and second commit. The delay between the two
// rotates, so that it meets each of either. ICHOR_CRASH_FULL tries every delay.
func forEachSecondCommit(t *testing.T, test func(*testing.T, breakingConfig, secondCommit, time.Duration)) {
	for i, config := range slices.Sorted(maps.Keys(breakingConfigs)) {
		for j, commit := range slices.Sorted(maps.Keys(secondCommits)) {
			for k, delay := range secondCommitDelays {
				if k != (i+j)%len(secondCommitDelays) && !crashmatrix.Full() {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/%s", config, commit, delay), func(t *testing.T) {
					t.Parallel()
					test(t, breakingConfigs[config], secondCommits[commit], delay)
				})
			}
		}
	}
}

func TestRollback_PrecedesASecondCommit(t *testing.T) {
	t.Parallel()
	forEachSecondCommit(t, func(t *testing.T, c breakingConfig, second secondCommit, delay time.Duration) {
		play(t, 1, 1, func(s *scenario) {
			s.startWeb(1)
			b := s.commitBreaking(c)
			b.awaitArrival()
			s.sleep(delay)
			second.push(b)
			b.awaitComparison()
			if !second.repairs {
				s.sleep(30 * time.Minute)
				s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
				b.requireWorking()
				s.commit("")
			}
			s.requireSuccess()
			b.requireWorking()
		})
	})
}

// applyAndInterrupt runs 'ichor apply', and kills it some time after the config has arrived, unless it has ended.
func (b *brokenMachine) applyAndInterrupt(delay time.Duration) {
	interrupted := make(chan struct{})
	b.apply(func(p *process) {
		go func() {
			defer close(interrupted)
			b.awaitArrival()
			b.sleep(delay)
			p.kill("by the user")
		}()
	})
	<-interrupted
}

// The user interrupts the first run, and applies the second commit.
func TestRollback_PrecedesASecondApply(t *testing.T) {
	t.Parallel()
	forEachSecondCommit(t, func(t *testing.T, c breakingConfig, second secondCommit, delay time.Duration) {
		play(t, 1, 1, func(s *scenario) {
			s.requireApplied(clusterstate.ResultSuccess, "")
			b := s.commitBreaking(c)
			b.applyAndInterrupt(delay)
			second.push(b)
			if second.repairs {
				s.requireApplied(clusterstate.ResultSuccess, "")
			} else {
				s.requireApplied(clusterstate.ResultFailure, "RolloutStopped")
			}
			require.False(t, s.stopped, "the plan does not cover the run")
			s.sleep(2 * time.Minute) // A failed run does not wait for the restart of an API server.
			b.requireWorking()
		}, withoutAgent)
	})
}

// The new image may need its config, so Ichor rolls nothing back. The remedy is still a revert.
func TestRollback_StoppedUpgradeAdvisesNoRestore(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		go s.forbidWipeAdvice()
		s.patchOnly(fileWith(model.SettingStopsBoot), "cp-1")
		s.pushImage()
		s.requireVerdict(clusterstate.ResultFailure, "UpgradeStopped")
		s.sleep(10 * time.Minute)
		require.Contains(t, s.read().Roots()[0].Remedy, "revert the commit")
	})
}

func TestRollbackBeforeANewerCommit_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"reboot, control plane", "upgrade, worker"} {
		killAtEachEffect(t, "rolling back before a newer commit: "+name, 1, func(s *scenario, arm func()) {
			b := s.commitBreaking(breakingConfigs[name])
			b.awaitArrival()
			arm()
			b.commitSetting("valid")
			s.awaitUpgraded()
			b.requireWorking()
			require.Equal(s.t, []string{b.victim}, s.having("valid"))
			reboots := slices.DeleteFunc(s.calls("reboot"), func(machine string) bool { return machine != b.victim })
			require.Len(s.t, reboots, 3, "one for the broken config, the rollback and the fix")
		})
	}
}
