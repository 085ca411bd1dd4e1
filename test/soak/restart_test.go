package soak

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// interruptibleStore honours cancellation as the S3 client does: a write may arrive without its reply.
type interruptibleStore struct{ objectstore.Store }

func (c interruptibleStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	etag, err := c.Store.Put(ctx, key, data, cond)
	if ctx.Err() != nil {
		return "", fmt.Errorf("%w: %w", objectstore.ErrUnacknowledged, ctx.Err())
	}
	return etag, err
}

func (c interruptibleStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return c.Store.Get(ctx, key, known)
}

func withInterruptibleStore(s *scenario) {
	s.w.spoil = func(p *process, c *reconcile.Config) {
		c.OpenState = func(name string, b *secretbundle.Bundle) (gate.StateStore, error) {
			return statefile.OpenCluster(interruptibleStore{p.store()}, statefile.Options{Name: name, Sealer: fleettest.Sealer(b), WriterID: p.id, Clock: hostClock{h: p.host}})
		}
	}
}

// restartWork is work that makes one call to each of its machines.
type restartWork struct {
	name, call string
	machines   []string
	start      func(*scenario)
}

var restartWorks = []restartWork{
	{"live", "config-confirm", []string{"cp-1", "w-1", "w-2", "w-3"}, func(s *scenario) { s.pushLive() }},
	{"reboot", "reboot", []string{"cp-1", "w-1", "w-2", "w-3"}, func(s *scenario) { s.pushReboot() }},
	{"Talos", "install", []string{"cp-1", "w-1", "w-2", "w-3"}, func(s *scenario) { s.bump("v1.13.7", "v1.36.2") }},
	{"Kubernetes", "", nil, func(s *scenario) { s.bump("v1.13.6", "v1.36.3") }},
	{"signed reboot", "reboot", []string{"w-1"}, func(s *scenario) { s.signAction("reboot", "w-1", "") }},
	{"signed restart", "restart-service", []string{"w-1"}, func(s *scenario) { s.signAction("restart-service", "w-1", "    service: kubelet\n") }},
}

// requireFinishesAlone waits for the end of the work, and fails if it stops or pauses on the way.
func (s *scenario) requireFinishesAlone(work restartWork) {
	s.t.Helper()
	signed := strings.HasPrefix(work.name, "signed")
	s.await("the end", func(state *clusterstate.State) bool {
		return len(s.unsettledCluster(s.cluster)) == 0 && (!signed || len(state.Operations) > 0 && state.Operations[0].Phase.Over())
	})
	if work.call != "" && work.call != "config-confirm" { // A try that expires meanwhile is repeated.
		require.ElementsMatch(s.t, work.machines, s.calls(work.call))
	}
	require.Empty(s.t, s.each(cordonOf))
}

// forbidStops makes any stored stop or pause a failure of the scenario, and passes each write on.
func (s *scenario) forbidStops(then func(*clusterstate.State)) {
	s.locked(func() {
		s.w.onWrite = func(state *clusterstate.State) {
			for _, f := range state.Flights {
				if f.Rollout != nil && f.Rollout.Stopped != diag.None || f.Node != nil && f.Node.Stopped != diag.None || f.Component != nil && f.Component.Stopped != diag.None {
					s.w.monitor.breach("the work stopped: %s", statetest.Message(state.Ready))
				}
			}
			for _, op := range state.Operations {
				if op.Phase == clusterstate.OperationPaused || op.Phase == clusterstate.OperationRefused {
					s.w.monitor.breach("%s is %s: %s", op.Name, op.Phase, display.Text(op.Message))
				}
			}
			then(state)
		}
	})
}

// atEveryWrite plays each work once per state write, and interrupts the first agent during that write.
func atEveryWrite(t *testing.T, how string, stride int, interrupt func(*scenario, *process), after func(*scenario, *process)) {
	for _, work := range restartWorks {
		atEachPoint(t, "an agent that is "+how+", "+work.name, stride, func(t *testing.T, n int) (reached bool) {
			play(t, 1, 3, func(s *scenario) {
				agent, writes := s.hosts[0].process, 0
				s.forbidStops(func(*clusterstate.State) {
					if writes++; writes == n {
						reached = true
						interrupt(s, agent)
					}
				})
				work.start(s)
				s.await("the interruption", func(state *clusterstate.State) bool {
					return reached || writes > 4 && state.Lock == nil && len(s.unsettledCluster(s.cluster)) == 0
				})
				if reached {
					after(s, agent)
				}
				require.True(s.t, reached || n > 4, "the writes were not reached")
				s.requireFinishesAlone(work)
				s.locked(func() { s.w.onWrite = nil })
			}, inWavesOf(2), withInterruptibleStore)
			return reached
		})
	}
}

func TestSigterm_AgentKilledAtEveryWrite(t *testing.T) {
	t.Parallel()
	atEveryWrite(t, "terminated", 4, func(_ *scenario, p *process) { p.stop() }, func(s *scenario, p *process) {
		<-p.done
		for _, intent := range s.state().Intents() {
			require.Contains(s.t, []clusterstate.Outcome{clusterstate.OutcomeOK, clusterstate.OutcomeRefused}, intent.Outcome, "%s on %s", intent.Action, intent.Machine)
		}
	})
}

// The agent stays away for longer than any timeout.
func TestAbsence_AgentKilledAtEveryWrite(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"stopped", "suspended"} {
		atEveryWrite(t, how, 5, func(s *scenario, p *process) { s.keepAway(p, how == "stopped") }, func(s *scenario, _ *process) { s.sleep(absence) })
	}
}

const absence = 45 * time.Minute

// keepAway suspends the process, or stops it and delays the next. The world's lock is held.
func (s *scenario) keepAway(p *process, stop bool) {
	if !stop {
		p.after(1, func(at string) { p.freeze(at, absence) })
		return
	}
	p.stop()
	back := time.Now().Add(absence)
	s.w.foreground = func(ctx context.Context, next *process) {
		select {
		case <-time.After(time.Until(back)):
			_ = next.agent.Run(ctx)
		case <-ctx.Done():
		}
	}
}

// hasIntent reports whether the state has such an intent, with that outcome.
func hasIntent(state *clusterstate.State, action, machine string, outcome clusterstate.Outcome) bool {
	return slices.ContainsFunc(state.Intents(), func(i *clusterstate.Intent) bool {
		return i.Action == action && i.Machine == machine && i.Outcome == outcome
	})
}

func TestRestart_MachineReturnedMeanwhile(t *testing.T) {
	t.Parallel()
	calls := map[string]string{"live": "config-confirm", "reboot": "reboot", "Talos": "reboot", "Kubernetes": "set-image", "signed reboot": "reboot", "signed restart": "restart-service"}
	for _, work := range restartWorks {
		for _, stop := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/stop=%t", work.name, stop), func(t *testing.T) {
				play(t, 1, 3, func(s *scenario) {
					first, left := s.hosts[0].process, false
					s.forbidStops(func(state *clusterstate.State) {
						if !left && hasIntent(state, calls[work.name], "w-1", clusterstate.OutcomeOK) {
							left = true
							s.keepAway(first, stop)
						}
					})
					work.start(s)
					s.await("the call", func(*clusterstate.State) bool { return left })
					s.sleep(absence)
					s.requireFinishesAlone(work)
				})
			})
		}
	}
}

func TestSigterm_DuringIntentWrite(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"install", "reboot"} {
		play(t, 1, 3, func(s *scenario) {
			first := s.hosts[0].process
			s.forbidStops(func(state *clusterstate.State) {
				if hasIntent(state, action, "w-2", "") {
					first.stop()
				}
			})
			restartWorks[2].start(s)
			<-first.done
			require.True(s.t, hasIntent(s.state(), action, "w-2", clusterstate.OutcomeRefused))
			s.requireFinishesAlone(restartWorks[2])
		}, inWavesOf(2), withInterruptibleStore)
	}
}

// killBeforeCall kills so many agents in turn, each after it has stored the intent of a call to w-1.
func (s *scenario) killBeforeCall(action string, times int) {
	var last string
	s.locked(func() {
		s.w.onWrite = func(state *clusterstate.State) {
			if hasIntent(state, action, "w-1", "") && times > 0 && state.Intents()[0].Nonce != last {
				times, last = times-1, state.Intents()[0].Nonce
				p := s.hosts[0].process
				p.after(1, p.kill)
			}
		}
	})
}

func TestRestart_RepeatsOnce(t *testing.T) {
	t.Parallel()
	for action, stop := range map[string]string{"reboot": "has not rebooted yet", "install": "two installs on w-1 never started"} {
		t.Run(action, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.killBeforeCall(action, 1)
				s.bump("v1.13.7", "v1.36.2")
				s.awaitUpgraded()
				require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls(action))
				require.Zero(s.t, s.state().Machines["w-1"].Unstarted)

				s.killBeforeCall(action, 2)
				s.bump("v1.13.8", "v1.36.2")
				s.awaitCluster(stop)
				s.sleep(time.Hour)
				require.Equal(s.t, []string{"cp-1", "w-1", "cp-1"}, s.calls(action))
				s.awaitOperation(s.follow("node upgrade"), clusterstate.OperationCompleted)
			})
		})
	}
}

// The grace period ends, or the agent crashes, while the installer runs.
func TestRestart_ReadsInstallerLog(t *testing.T) {
	t.Parallel()
	killDuringInstall := func(s *scenario) {
		s.await("the install", func(*clusterstate.State) bool {
			return slices.ContainsFunc(s.cluster.c.Journal, func(c model.Call) bool { return c.Action == "install" && c.Machine.Name == "w-1" })
		})
		s.hosts[0].process.kill("at the end of its grace period")
	}
	// The machines start on Talos 1.13, and the second case upgrades them to 1.14 first.
	upgradeTo := func(s *scenario, version string) {
		s.bump(version, "v1.36.2")
		s.awaitUpgraded()
		s.locked(func() {
			s.cluster.c.Journal = nil
			clear(s.w.monitor.intents)
		})
	}
	for _, versions := range [][2]string{{"v1.13.6", "v1.13.7"}, {"v1.14.1", "v1.14.2"}} {
		t.Run("succeeds on "+versions[0], func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				upgradeTo(s, versions[0])
				s.forbidStops(func(*clusterstate.State) {})
				s.bump(versions[1], "v1.36.2")
				killDuringInstall(s)
				killed := time.Now()
				s.awaitCall("reboot", "w-1")
				require.Less(s.t, time.Since(killed), 3*time.Minute, "it waited for the call's deadline")
				s.awaitUpgraded()
				require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("install"))
			})
		})
		t.Run("fails on "+versions[0], func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				upgradeTo(s, versions[0])
				s.bump(versions[1], "v1.36.2")
				s.awaitCall("reboot", "cp-1")
				s.breakImage(":"+versions[1], model.ImageFailsLate)
				killDuringInstall(s)
				s.awaitCluster("the installer exited with code 1, and its output was lost")
				s.sleep(time.Hour)
				require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"), "a half-installed system must not boot")
			})
		})
	}
	t.Run("log is too short", func(t *testing.T) {
		play(t, 1, 1, func(s *scenario) {
			s.locked(func() { s.machine("w-1").Delays = map[string]time.Duration{model.DelayLog: time.Second} })
			s.killBeforeCall("install", 1)
			s.bump("v1.13.7", "v1.36.2")
			s.awaitCluster("--boot-entry-checked")
			require.Equal(s.t, []string{"cp-1"}, s.calls("install"))
		})
	})
}
