//go:build !unit

package reconcile

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/fleettest"
)

// tappedStore is the store of one agent behind its tap, for the lease.
type tappedStore struct {
	objectstore.Store
	tap *tap
}

func (s tappedStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	if s.tap.Hook != nil {
		s.tap.Hook("store")
	}
	if err := s.tap.Err(); err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, key, known)
}

func (s tappedStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if s.tap.Hook != nil {
		s.tap.Hook("store")
	}
	if err := s.tap.Err(); err != nil {
		return "", err
	}
	return s.Store.Put(ctx, key, data, cond)
}

// startLeased starts an agent that competes for a real lease. It stops at the end of the test.
func (l *lab) startLeased(writer string, p *tap) *Agent {
	config := tapped(l.config(writer), p)
	lease, err := statefile.NewLease(tappedStore{l.store, p}, statefile.LeaseOptions{Holder: writer, Clock: config.Clock, Clocks: config.Clocks})
	require.NoError(l.t, err)
	config.Leases, config.Timing.WriterQuiet = []ShardLease{lease}, core.DefaultTiming().WriterQuiet
	agent, stop := start(config)
	l.t.Cleanup(stop)
	l.await(func() bool {
		beat, err := statefile.ReadHeartbeat(context.Background(), l.store, 0, "")
		return err == nil && beat.Lease.Holder != ""
	})
	return agent
}

// TestOneOfTwoAgentsActsAndTheOtherGoesOnWhenItIsKilled: the other takes over then and not before, and no machine took a call twice.
func TestOneOfTwoAgentsActsAndTheOtherGoesOnWhenItIsKilled(t *testing.T) {
	onModel(t, 3, 0, func(t *testing.T, l *lab) {
		first := newTap(func(point string) bool { return point == "after Bootstrap cp-1" })
		l.startLeased("agent-1", first)
		standby := l.startLeased("agent-2", newTap(func(point string) bool {
			if point == "after writer taken over" && first.Err() == nil {
				t.Error("agent-2 took over from a running agent")
			}
			return false
		}))
		l.await(func() bool { return first.Err() != nil && allReady(standby.Report()) })
		require.Equal(t, "agent-2", stateOf(standby.Report()).Writer.ID)
		l.oneEtcdOfThree()
	})
}

func TestFailover_RunsEachOperationOnce(t *testing.T) {
	onModel(t, 1, 3, func(t *testing.T, l *lab) {
		store := &countedStore{Store: l.store}
		l.store = store
		var killed atomic.Bool
		dies := func(point string) bool { return point == "after Reboot w-3" && !killed.Swap(true) }
		agents := []*Agent{l.startLeased("agent-1", newTap(dies)), l.startLeased("agent-2", newTap(dies))}
		either := func(holds func(Report) bool) {
			l.await(func() bool { return holds(agents[0].Report()) || holds(agents[1].Report()) })
		}
		either(allReady)
		// Both agents see each file. The store fails during the second reboot, and the third kills its agent.
		for _, name := range []string{"w-1", "w-2", "w-3"} {
			l.push(name, "ichor-operation@prod", fleettest.NodeAction(name, l.uuid(name), "reboot"))
			l.await(func() bool { return l.accepted("Reboot")[name] > 0 })
			if name == "w-2" {
				store.fail(objectstore.ErrUnavailable)
				l.turn(time.Minute)
				store.fail(nil)
			}
			either(inPhase(name, clusterstate.OperationCompleted))
		}
		require.True(t, killed.Load())
		require.Equal(t, map[string]int{"w-1": 1, "w-2": 1, "w-3": 1}, l.accepted("Reboot"))
		acceptedOnce(l.t, l.events())
		l.promisesKept()
	})
}

// TestAFrozenAgentThawedSendsNothingIntoALaterBoot freezes an agent inside the gate, as SIGSTOP does. It resumes after
// another agent has finished the work.
func TestAFrozenAgentThawedSendsNothingIntoALaterBoot(t *testing.T) {
	change := func(l *lab) {
		const file = "clusters/prod/cluster.yaml"
		l.fleet.write(file, string(l.fleet.files[file].Data)+"  patches: {all: [{inline: {machine: {sysctls: {vm.swappiness: '7'}}}}]}\n")
		l.source.Push(l.fleet.files)
	}
	reboot := func(l *lab) {
		l.push("reboot", "ichor-operation@prod", fleettest.NodeAction("cp-2", l.uuid("cp-2"), "reboot"))
	}
	for _, test := range []struct {
		point string
		// work is requested of a Ready cluster. Without it the agent freezes during the bring-up.
		work func(*lab)
		// cycle reboots the call's machine while the agent is frozen.
		cycle bool
	}{
		{"before state Intent bootstrap", nil, false},
		{"after state Intent bootstrap", nil, false},
		{"before Bootstrap", nil, true},
		{"before ApplyConfig cp-2", nil, false},
		{"after state Intent config-try", change, true},
		{"before ApplyConfig", change, true},
		{"after state Intent reboot", reboot, true},
		{"before Reboot", reboot, true},
	} {
		t.Run(test.point, func(t *testing.T) {
			onModel(t, 3, 0, func(t *testing.T, l *lab) {
				if test.work != nil {
					l.run(l.config("bring-up"), allReady)
					test.work(l)
				}
				var frozenAt atomic.Pointer[string]
				thawed, thaw := context.WithCancel(t.Context())
				defer thaw()
				frozen := newTap(nil)
				frozen.Hook = func(point string) {
					if strings.HasPrefix(point, test.point) {
						frozenAt.CompareAndSwap(nil, &point)
					}
					if frozenAt.Load() != nil {
						<-thawed.Done()
					}
				}
				first := l.startLeased("agent-1", frozen)
				l.await(func() bool { return frozenAt.Load() != nil })
				if words := strings.Fields(*frozenAt.Load()); test.cycle {
					require.NoError(t, l.farm.Node(words[len(words)-1]).PowerCycle())
				}
				second := l.startLeased("agent-2", newTap(nil))
				l.await(func() bool { return everywhere(l.source.Tip())(second.Report()) })

				calls, passes := l.mutating(), first.Report().Clusters[0].Passes.Count
				thaw()
				l.await(func() bool {
					clusters := first.Report().Clusters
					return len(clusters) == 0 || clusters[0].Passes.Count > passes
				})
				time.Sleep(60 * l.poll)
				require.Equal(t, calls, l.mutating())
				require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
				if l.promisesKept(); test.work == nil {
					l.oneEtcdOfThree()
				}
				state, err := l.handle("reader").Load(t.Context())
				require.NoError(t, err)
				require.Equal(t, "agent-2", state.Writer.ID)
			})
		})
	}
}

// TestAnAgentOnAnotherStateTouchesNothing: machines bear the mark of the state they are managed from.
func TestAnAgentOnAnotherStateTouchesNothing(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%v", report.Problems())
		calls := l.mutating()

		other := *l
		store, err := objectstore.OpenFolder(t.TempDir(), objectstore.FolderOptions{})
		require.NoError(t, err)
		defer store.Close()
		other.store = store
		other.source = &memorySource{}
		cluster := string(other.fleet.files["clusters/prod/cluster.yaml"].Data)
		other.fleet.write("clusters/prod/cluster.yaml", cluster+"  patches: {all: [{inline: {machine: {sysctls: {net.core.somaxconn: \"1024\"}}}}]}\n")
		other.source.Push(other.fleet.files)
		report = other.run(other.config("agent-2"), func(r Report) bool {
			return len(r.Clusters) == 1 && r.Clusters[0].State != nil && r.Clusters[0].State.Machines["w-1"] != nil &&
				readout.Of(r.Clusters[0].State.Machines["w-1"].Ready).Reason == "ManagedElsewhere"
		})
		state := report.Clusters[0].State
		require.NotNil(t, state, "%v", report.Problems())
		require.Equal(t, "ManagedElsewhere", readout.Of(state.Machines["cp-1"].Ready).Reason)
		require.Equal(t, "ManagedElsewhere", readout.Of(state.Machines["w-1"].Ready).Reason)
		require.True(t, state.Bootstrap.Adopted)
		require.Equal(t, calls, l.mutating(), "nothing was sent")
	})
}

func TestAnotherNumberOfShardsIsRefused(t *testing.T) {
	store, err := objectstore.OpenFolder(t.TempDir(), objectstore.FolderOptions{})
	require.NoError(t, err)
	defer store.Close()
	require.NoError(t, statefile.AgreeShards(context.Background(), store, 2))
	require.NoError(t, statefile.AgreeShards(context.Background(), store, 2))
	require.ErrorContains(t, statefile.AgreeShards(context.Background(), store, 3), "this state has 2 shards")
}
