package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// powered lists the machines that are on.
func (s *scenario) powered() (names []string) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			if m.Powered {
				names = append(names, m.Name)
			}
		}
	})
	return names
}

func (s *scenario) powerUp(names ...string) {
	for _, name := range names {
		s.locked(s.machine(name).PowerOn)
	}
}

func (s *scenario) powerUpAll() { s.powerUp(s.cluster.names()...) }

func (s *scenario) awaitStep(name, step string) (op *clusterstate.OperationState) {
	s.t.Helper()
	s.await(name+" to reach "+step, func(state *clusterstate.State) bool {
		return slices.ContainsFunc(state.Operations, func(o *clusterstate.OperationState) bool { op = o; return o.Name == name && o.Step == step })
	})
	return op
}

// hostAgent moves the agent onto a machine, with which it dies.
func (s *scenario) hostAgent() string {
	s.locked(func() { s.hosts[0].hosted, s.hosts[0].since = true, time.Now() })
	s.await("the agent to move in", func(state *clusterstate.State) bool { return state.AgentOn != "" })
	return s.state().AgentOn
}

func TestShutdown_OrderAndRest(t *testing.T) {
	t.Parallel()
	play(t, 3, 3, func(s *scenario) {
		s.storage(func(st *model.Storage) {
			st.Only = storage.LonghornAPI
			st.Nodes = map[string]*model.StorageNode{"w-1": {HasReplica: true}, "w-2": {}}
			st.Objects = map[string]string{"Setting": "value: always-allow"} // w-1 reboots with the last replica.
		})
		s.sleep(6 * time.Minute) // The agent detects the storage.
		name := s.signClusterShutdown(s.cluster)
		s.awaitStep(name, "workers")
		_, snapshots := s.listed(s.cluster.c)
		require.False(s.t, snapshots[0].Time.Before(s.state().Operations[0].StartedAt.Truncate(time.Second)), "the snapshot comes first")
		s.awaitStep(name, "storage workers")
		require.NotContains(s.t, s.powered(), "w-3")
		op := s.awaitOperation(name, clusterstate.OperationShutDown)
		require.Equal(s.t, []string{"w-2", "w-3", "w-1", "cp-2", "cp-3", "cp-1"}, s.calls("shutdown"))
		require.Empty(s.t, s.powered())
		require.Contains(s.t, display.Text(op.Message), "not confirmed by Kubernetes: cp-1, cp-2, cp-3")

		// Nothing else starts, fails or is written while the cluster is off.
		reboot := s.signAction("reboot", "w-1", "")
		s.commit(fileWith("valid"))
		require.Contains(s.t, display.Text(s.awaitOperation(reboot, clusterstate.OperationPending).Message), "cluster shutdown")
		time.Sleep(time.Minute)
		before := s.state()
		time.Sleep(30 * time.Minute)
		require.Equal(s.t, before, s.state())
		require.Equal(s.t, clusterstate.ShutdownOff, before.ShutdownStage())
		require.Equal(s.t, "ShutDown", readout.Of(before.Ready).Reason)
		require.Equal(s.t, "ShutDown", readout.Of(before.Machines["w-1"].Ready).Reason)
		require.Equal(s.t, "ShutDown", readout.Of(before.Backups[backupName].Ready).Reason)
		require.Zero(s.t, before.Backups[backupName].Failures)
		require.NotContains(s.t, s.hosts[0].process.log.String(), "level=ERROR")

		s.powerUp("cp-1", "cp-2", "cp-3", "w-1", "w-2")
		s.awaitCluster("5 of 6 machines restarted, and w-3 is not back")
		require.Equal(s.t, clusterstate.ShutdownReturning, s.state().ShutdownStage())
		require.Empty(s.t, s.calls("reboot"))
		s.powerUp("w-3")
		require.Nil(s.t, s.awaitOperation(name, clusterstate.OperationCompleted).Shutdown)
		s.awaitOperation(reboot, clusterstate.OperationCompleted)
	}, withBackups)
}

func TestShutdown_ReturnsInAnyOrder(t *testing.T) {
	t.Parallel()
	names := []string{"cp-1", "cp-2", "cp-3", "w-1"}
	var orders [][]string
	var permute func(done, left []string)
	permute = func(done, left []string) {
		if len(left) == 0 {
			orders = append(orders, done)
		}
		for n, name := range left {
			permute(append(slices.Clone(done), name), slices.Delete(slices.Clone(left), n, n+1))
		}
	}
	permute(nil, names)
	if testing.Short() {
		orders = orders[len(orders)-2:]
	}
	play(t, 3, 1, func(s *scenario) {
		for _, order := range orders {
			name := s.signClusterShutdown(s.cluster)
			for _, machine := range order {
				s.awaitOperation(name, clusterstate.OperationShutDown)
				s.powerUp(machine)
				time.Sleep(2 * time.Minute)
			}
			require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationCompleted).Message), "3 of 3 etcd members are healthy", order)
		}
		s.awaitReady()
		for _, repair := range []string{"reboot", "remove-member", "reset-ephemeral"} {
			require.Empty(s.t, s.calls(repair))
		}
	})
}

func TestShutdown_AgentsMachineIsLast(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		own := s.hostAgent()
		name := s.signClusterShutdown(s.cluster)
		op := s.awaitOperation(name, clusterstate.OperationShutDown)
		require.Equal(s.t, own, s.calls("shutdown")[3])
		require.Contains(s.t, display.Text(op.Message), own+" accepted the request but runs the agent")
		require.Equal(s.t, "ShutDown", readout.Of(s.state().Ready).Reason)
		time.Sleep(5 * time.Minute)
		require.Empty(s.t, s.powered())
		require.True(s.t, s.hosts[0].process.isDead())
		s.powerUpAll()
		s.awaitOperation(name, clusterstate.OperationCompleted)
		require.Len(s.t, s.calls("shutdown"), 4)
	})
}

// Each of these pauses the operation while every control plane still runs.
func TestShutdown_Pauses(t *testing.T) {
	t.Parallel()
	fault := func(f model.Fault) func(*scenario) {
		return func(s *scenario) { s.locked(func() { s.machine("w-2").Inject(f) }) }
	}
	for want, arrange := range map[string]func(*scenario){
		"w-2 is still running":     fault(model.Fault{Method: model.AnySequence, Kind: model.DropEffect}),
		"w-2 is not off after 20m": fault(model.Fault{Method: model.BeforeGoingDown, Kind: model.Hang}),
		"no thanks":                fault(model.Fault{Method: "Shutdown", Kind: model.Fail, Code: codes.PermissionDenied, Text: "no thanks"}),
		"w-2 is unreachable, but Kubernetes still gets its heartbeats": func(s *scenario) {
			s.locked(func() { s.hosts[0].link(s.machine("w-2").IP).mode = "refused" })
		},
		"the signed machines differ from the cluster's in w-2": func(s *scenario) {
			s.cluster.machines["w-2"].approved = false // It is still managed.
		},
		"the state backend (10.0.1.10:9000) is": func(s *scenario) {
			s.w.adapt = func(_ *process, c reconcile.Config) reconcile.Config { c.StateEndpoint = "10.0.1.10:9000"; return c }
			s.hosts[0].process.kill("to change its flags")
		},
	} {
		t.Run(want, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				arrange(s)
				op := s.awaitOperation(s.signClusterShutdown(s.cluster), clusterstate.OperationPaused)
				require.Contains(s.t, display.Text(op.Failure), want)
				require.Subset(s.t, s.powered(), []string{"cp-1", "w-2"})
				require.Empty(s.t, s.state().ShutdownStage(), "alerts are not suspended")
			})
		})
	}
}

func TestShutdown_ResumesWithoutASecondCall(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect}) })
		name := s.signClusterShutdown(s.cluster)
		op := s.awaitOperation(name, clusterstate.OperationPaused)
		s.locked(s.machine("w-1").PowerOff)
		s.control(s.cluster, op, true, "")
		s.awaitOperation(name, clusterstate.OperationShutDown)
		require.Equal(s.t, []string{"w-1", "cp-1"}, s.calls("shutdown"))
	})
}

func TestShutdown_StopsWhenThePowerHasReturned(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		name := s.signClusterShutdown(s.cluster)
		s.await("w-1 to be off", func(*clusterstate.State) bool { return !s.machine("w-1").Powered })
		s.locked(func() { s.machine("cp-1").PowerCycle(); s.machine("cp-1").TouchedAt = time.Now() })
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationCancelled).Message), "restarted before the shutdown had finished")
		s.powerUpAll()
		s.awaitReady()
		require.Equal(s.t, []string{"w-1"}, s.calls("shutdown"))
	})
}

func TestShutdown_DoesNotWaitForAClusterThatIsOff(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.machine("cp-1").PowerOff(); s.machine("cp-1").TouchedAt = time.Now() })
		require.Contains(s.t, display.Text(s.awaitOperation(s.signClusterShutdown(s.cluster), clusterstate.OperationRefused).Message), "no machine was shut down")
		s.powerUpAll()
		s.awaitStatus("cp-1", "^Ready")
		require.Empty(s.t, s.calls("shutdown"))
	})
}

func TestMonitor_ReportsBrokenShutdowns(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		op := &clusterstate.OperationState{Digest: "d", Kind: kindShutdown, Phase: clusterstate.OperationRunning, Shutdown: &clusterstate.ClusterShutdown{
			Prepared: true, Machines: []clusterstate.ShutdownMachine{{Name: "w-1", BootID: s.machine("w-1").BootID(), Sent: true}}}}
		var said, returned string
		s.locked(func() {
			o := s.w.monitor
			for _, digest := range []string{"d", "d", "another"} {
				o.clusterShutdown(taken{Call: model.Call{Machine: s.machine("cp-1"), Action: "shutdown"}}, &meant{Intent: clusterstate.Intent{Operation: digest}},
					&clusterstate.State{Operations: []*clusterstate.OperationState{op}}, "it")
			}
			said, returned, o.broken = fmt.Sprint(o.broken), o.notReturned("prod", op, op), nil
		})
		require.Regexp(s.t, "while the worker w-1 runs.*not the machine's one call.*during a cluster shutdown", said)
		require.Equal(s.t, "w-1 has not restarted", returned)
	})
}

func TestShutdown_DegradedCluster(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.locked(func() { s.machine("cp-2").PowerOff(); s.machine("cp-2").TouchedAt = time.Now() })
		name := s.signClusterShutdown(s.cluster)
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationShutDown).Message), "already unreachable, and sent no request: cp-2")
		s.powerUp("cp-1", "cp-3", "w-1")
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationCompleted).Message), "2 of 3 etcd members are healthy")

		// Without quorum there is no snapshot, and a cancel ends the wait for a machine early.
		s.locked(func() { s.machine("cp-3").PowerOff(); s.machine("cp-3").TouchedAt = time.Now() })
		name = s.signClusterShutdown(s.cluster)
		op := s.awaitOperation(name, clusterstate.OperationShutDown)
		require.Contains(s.t, display.Text(op.Message), "no snapshot was taken, because etcd did not respond")
		s.powerUp("cp-1", "cp-2", "cp-3")
		s.awaitCluster("w-1 is not back")
		s.control(s.cluster, op, false, "")
		s.awaitOperation(name, clusterstate.OperationCancelled)
		s.awaitStatus("w-1", "^Unreachable")
	}, withBackups)
}

func TestShutdown_NeedsTheOverrideSignature(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		name := s.sign(s.cluster.c, "  kind: shutdown\n  shutdown:\n    confirm: prod\n    machines:\n      cp-1: "+s.machine("cp-1").UUID+"\n", false, time.Hour)
		s.push(name)
		require.Equal(s.t, "NamespaceWrong", s.awaitOperation(name, clusterstate.OperationRefused).Refusal)
	})
}

// The agent dies after each state write and each call in turn.
func TestShutdown_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, hosted := range []bool{false, true} {
		atEachPoint(t, fmt.Sprintf("cluster shutdown, hosted=%t", hosted), 3, func(t *testing.T, n int) (killed bool) {
			controlPlanes, setup := 3, []func(*scenario){withBackups}
			if hosted {
				controlPlanes, setup = 1, nil
			}
			play(t, controlPlanes, 1, func(s *scenario) {
				if hosted {
					s.hostAgent()
				}
				first := s.hosts[0].process
				killAtEffect(first, n)
				s.powerCycleCluster(s.signClusterShutdown(s.cluster))
				s.awaitReady()
				require.GreaterOrEqual(s.t, len(s.calls("shutdown")), controlPlanes)
				first.mu.Lock()
				killed = first.due == nil
				first.mu.Unlock()
				require.True(s.t, killed || n > 10, "the crash points were not reached")
			}, setup...)
			return killed
		})
	}
}

// The agent dies at each point of a shutdown without a store, with a paused machine, and with a worker that stays off.
func TestShutdown_AgentKilledOnABadDay(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "cluster shutdown on a bad day", 3, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 2, func(s *scenario) {
			s.cluster.paused = "w-2"
			s.locked(func() { s.w.bucketDown = true })
			first := s.hosts[0].process
			killAtEffect(first, n)
			name := s.signClusterShutdown(s.cluster)
			require.Regexp(s.t, "sent no request: w-2; no snapshot was taken", display.Text(s.awaitRest(name).Message))
			s.locked(func() { s.w.bucketDown = false })
			s.power(true, "cp-1")
			require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationCompleted).Message), "w-1 is not back")
			require.Equal(s.t, []string{"w-1", "cp-1"}, s.calls("shutdown"))
			killed = first.isDead()
			require.True(s.t, killed || n > 10, "the crash points were not reached")
		}, withBackups)
		return killed
	})
}

// powerCycleCluster sees a shutdown through despite an agent crash, and powers the cluster on again.
func (s *scenario) powerCycleCluster(name string) {
	s.t.Helper()
	require.Empty(s.t, display.Text(s.awaitRest(name).Failure))
	time.Sleep(time.Minute)
	require.Empty(s.t, s.powered())
	s.powerUpAll()
	s.awaitOperation(name, clusterstate.OperationCompleted)
}

// awaitRest waits until an operation is shut down or paused.
func (s *scenario) awaitRest(name string) (op *clusterstate.OperationState) {
	s.t.Helper()
	s.await(name+" to rest", func(state *clusterstate.State) bool {
		return slices.ContainsFunc(state.Operations, func(o *clusterstate.OperationState) bool {
			op = o
			return o.Name == name && (o.Phase == clusterstate.OperationShutDown || o.Phase == clusterstate.OperationPaused)
		})
	})
	return op
}
