package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

const databaseGate = `gates: [{name: db, resource: {apiVersion: apps/v1, kind: StatefulSet}, expr: "self.status.ready", timeout: 5m}]`

// declare pushes further fields of spec.rollout.
func (s *scenario) declare(rollout string) {
	s.cluster.rollout = rollout
	s.push("rollout: " + rollout)
}

func (s *scenario) storage(use func(*model.Storage)) { s.locked(func() { use(&s.cluster.c.Storage) }) }

func (s *scenario) setObject(kind, object string) {
	s.storage(func(st *model.Storage) { st.Objects = map[string]string{kind: object} })
}

func (s *scenario) setDatabase(status string) {
	s.setObject("StatefulSet", "{metadata: {name: pg}, status: {"+status+"}}")
}

func (s *scenario) signAction(action, machine, more string) string {
	if action == "remove" {
		more += "    confirm: " + machine + "\n"
	}
	name := s.sign(s.cluster.c, nodeBody(s.machine(machine), action, more), true, time.Hour)
	s.push(name)
	return name
}

// requireStill requires that the agent holds no lock or cordon and does not write the state.
func (s *scenario) requireStill() {
	s.t.Helper()
	before := s.state()
	time.Sleep(time.Minute)
	require.Nil(s.t, before.Lock)
	require.Empty(s.t, s.each(cordonOf))
	require.Equal(s.t, before, s.state())
}

func TestGates_HoldRollouts(t *testing.T) {
	t.Parallel()
	for call, start := range map[string]func(*scenario){
		"reboot":    func(s *scenario) { s.commit(fileWith("valid")) },
		"install":   func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		"set-image": func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
	} {
		t.Run(call, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.setDatabase("ready: false")
				s.declare(databaseGate)
				start(s)
				s.awaitCluster("^GateBlocked: .* waits at cp-1: gate db has not passed within 5m: the expression is false for StatefulSet pg")
				s.requireStill()
				require.Empty(s.t, s.calls(call))

				s.setDatabase("ready: true")
				s.await("w-1 to start", func(*clusterstate.State) bool {
					return s.machine("w-1").Node.Unschedulable || strings.Contains(string(s.machine("w-1").Active.Bytes), "kubelet:v1.36.3")
				})
				s.setDatabase("ready: false")
				s.awaitCluster("^GateBlocked: .* waits at w-2")
				s.requireStill()
				require.Contains(s.t, s.calls(call), "w-1", "a machine that has started finishes")
				require.NotContains(s.t, s.calls(call), "w-2")

				s.setDatabase("ready: true")
				s.awaitUpgraded()
				require.Empty(s.t, s.state().GateWaits)
				s.storage(func(st *model.Storage) { st.Reads = 0 })
				time.Sleep(5 * time.Minute)
				s.storage(func(st *model.Storage) { require.Zero(s.t, st.Reads, "idle passes read no gates") })
			})
		})
	}
}

func TestGates_HoldOperations(t *testing.T) {
	t.Parallel()
	for action, end := range map[string]clusterstate.OperationPhase{
		"reboot": clusterstate.OperationCompleted, "upgrade": clusterstate.OperationCompleted,
		"remove": clusterstate.OperationCompleted, "shutdown": clusterstate.OperationShutDown,
	} {
		for _, remedy := range []string{"resume", "skip"} {
			t.Run(action+"/"+remedy, func(t *testing.T) {
				play(t, 1, 2, func(s *scenario) {
					sign := func(more string) string {
						if action == "upgrade" {
							more += "    image: ghcr.io/siderolabs/installer:v1.13.6\n"
						}
						return s.signAction(action, "w-1", more)
					}
					s.declare(databaseGate)
					name := sign("")
					s.await("the wait", func(state *clusterstate.State) bool { return len(state.GateWaits) > 0 })
					s.requireStill()
					op := s.awaitOperation(name, clusterstate.OperationPaused)
					s.awaitCluster("^GateBlocked: operation op-1 is paused: .* no StatefulSet matches")
					require.True(s.t, op.Unchanged)
					if s.control(s.cluster, op, remedy == "resume", ""); remedy == "resume" {
						time.Sleep(3 * time.Minute) // The timeout has started again.
						s.setDatabase("ready: true")
					} else {
						name = sign("    skipGates: true\n")
					}
					s.awaitOperation(name, end)
					require.Empty(s.t, s.state().GateWaits)
				})
			})
		}
	}
}

// An operator's new version drops a status field. The upgrade must not wait unnoticed.
func TestGates_ReportDroppedField(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.setDatabase("phase: Running")
		s.declare(databaseGate)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^GateError: cp-1 waits: gate db cannot be evaluated: .* no such key: ready")
		s.awaitCluster("^GateBlocked: .* no such key: ready")
		s.commit(kubeletFlag("valid"))
		s.await("a live change", func(state *clusterstate.State) bool { return s.machine("cp-1").Persistent.Has("valid") })
		require.Empty(s.t, s.calls("install"))
		s.declare(strings.Replace(databaseGate, "self.status.ready", "self.status.?phase.orValue('') == 'Running'", 1))
		s.awaitUpgraded()
	})
}

func TestGates_FlappingTimesOutDespiteClockJumps(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.declare(databaseGate)
		s.commit(fileWith("valid"))
		for n := range 24 {
			s.setDatabase(fmt.Sprint("ready: ", n%2 == 0))
			time.Sleep(10 * time.Second)
			s.locked(func() { s.hosts[0].ahead += 12 * time.Second })
			time.Sleep(15 * time.Second)
		}
		require.Equal(s.t, "GateBlocked", readout.Of(s.state().Ready).Reason)
		require.Empty(s.t, s.calls("reboot"))
	})
}

func TestGates_RevertEndsWait(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.declare(databaseGate)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^GateBlocked")
		s.bump("v1.13.6", "v1.36.2")
		s.awaitUpgraded()
		require.Empty(s.t, s.state().GateWaits)
	})
}

func TestGates_PermitRollback(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.setDatabase("ready: true")
		s.declare(databaseGate)
		s.commit(etcdFlag(model.FlagStopsEtcd)) // Without etcd, no gate can be read.
		s.awaitRollback()
		require.Equal(s.t, []string{"cp-1", "cp-1"}, s.calls("reboot"))
	})
}

func TestGates_PermitRepairAndRemovalOfGoneMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.declare(databaseGate)
		s.locked(func() { s.patchByHand(s.machine("w-1"), kubeletFlag(model.FlagStopsKubelet)) })
		s.locked(func() { s.patchByHand(s.machine("w-1"), fileWith("stray")) })
		s.await("the failure", func(state *clusterstate.State) bool { return !readout.Of(state.Ready).Status })
		s.awaitReady()
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))

		s.locked(func() {
			m := s.machine("w-2")
			m.PowerOff()
			m.Wiped, m.Persistent = 1, nil
		})
		time.Sleep(2 * time.Minute)
		s.awaitOperation(s.signAction("remove", "w-2", "    gone: true\n"), clusterstate.OperationCompleted)
	})
}

func TestGates_DelayRepairOfWorkerThatRunsPods(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.declare(databaseGate)
		s.locked(func() { s.machine("w-1").Unmet = "services: ext-iscsid is not healthy" })
		time.Sleep(3 * time.Minute)
		s.locked(func() { s.patchByHand(s.machine("w-1"), fileWith("stray")) })
		s.awaitStatus("w-1", "gate db is closed")
		time.Sleep(4 * time.Minute)
		require.Empty(s.t, s.calls("reboot"))
		time.Sleep(3 * time.Minute)
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	})
}

func TestGates_PassInSingleRun(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.declare(databaseGate)
		s.commit(fileWith("valid"))
		s.awaitStatus("cp-1", "gate db is closed")
		s.hosts[0].process.freeze("for a single run", time.Hour)
		time.Sleep(2 * time.Minute)
		s.setDatabase("ready: true")
		p := &process{w: s.w, host: s.hosts[0], id: "once", state: s.w.currentStore(), turns: map[string]turn{}, log: &logBuffer{}, started: time.Now()}
		p.agent = reconcile.New(p.config())
		_, err := p.agent.Once(s.t.Context())
		require.NoError(s.t, err)
		require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"))
	})
}
