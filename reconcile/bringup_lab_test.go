//go:build !unit

package reconcile

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/talossim"
)

func TestBringUp(t *testing.T) {
	t.Parallel()
	onModel(t, 3, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
		require.Equal(t, map[string]int{"cp-1": 1, "cp-2": 1, "cp-3": 1, "w-1": 1}, l.accepted("ApplyConfiguration"))
	})
}

// TestAgentsThatMakeOnePassEachBringAClusterUp: each is another writer, and finds the call that the one before it began.
func TestAgentsThatMakeOnePassEachBringAClusterUp(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		ctx, cancel := context.WithTimeout(context.Background(), l.limit)
		defer cancel()
		var report Report
		for n := 0; ctx.Err() == nil && !allReady(report); n++ {
			config := l.config(fmt.Sprintf("agent-%d", n))
			config.Timing.WriterQuiet = 3 * time.Second // longer than a pass, so that waiting is what it takes
			var err error
			report, err = New(config).Once(ctx)
			require.NoError(t, err)
			time.Sleep(10 * l.poll)
		}
		require.True(t, allReady(report), "%v", report.Problems())
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
	})
}

func TestFirstConfig_RefusalStaysDuringRetries(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
		l.farm[0].Inject(talossim.Fault{Method: "ApplyConfiguration", Kind: refusedOnce().Kind, Code: codes.InvalidArgument, Times: 4})
		require.Nil(t, readout.Find(l.pushUntil("cp-1", "Ready"), "ConfigRefused"))
		var reasons []string
		for _, change := range regexp.MustCompile(`msg=machine .* reason=(Config\w+)`).FindAllStringSubmatch(l.log.String(), -1) {
			reasons = append(reasons, change[1])
		}
		require.Equal(t, []string{"Configuring", "ConfigRefused", "Configuring"}, reasons)
	})
}

// unreachableInMaintenance is a farm of which one machine answers looks and refuses every connection of the gate.
type unreachableInMaintenance struct {
	gate.Nodes
	name string
}

func (n unreachableInMaintenance) DialMaintenance(ctx context.Context, target talos.Target, fingerprint string) (gate.Session, error) {
	if target.Name == n.name {
		return nil, errors.New("its certificate is another at each connection")
	}
	return n.Nodes.DialMaintenance(ctx, target, fingerprint)
}

func TestAMachineThatCannotBeGivenItsConfigKeepsNobodyElseWaiting(t *testing.T) {
	onModel(t, 1, 2, func(t *testing.T, l *lab) {
		config := l.config("agent-1")
		open := config.OpenNodes
		config.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes { return unreachableInMaintenance{open(bundle), "w-1"} }
		report := l.run(config, func(r Report) bool {
			state := r.Clusters
			if len(state) == 0 || state[0].State == nil {
				return false
			}
			machines := state[0].State.Machines
			return machines["cp-1"] != nil && readout.Of(machines["cp-1"].Ready).Status && readout.Of(machines["w-2"].Ready).Status && readout.Of(machines["w-1"].Ready).Reason == "NotConfigured"
		})
		machines := report.Clusters[0].State.Machines
		require.True(t, readout.Of(machines["cp-1"].Ready).Status, "%v", readout.Of(machines["cp-1"].Ready))
		require.True(t, readout.Of(machines["w-2"].Ready).Status, "%v", readout.Of(machines["w-2"].Ready))
		require.Equal(t, "NotConfigured", readout.Of(machines["w-1"].Ready).Reason)
		require.Contains(t, statetest.Message(machines["w-1"].Ready), "another at each connection")
	})
}

func TestABundleWithOtherAuthoritiesIsRefused(t *testing.T) {
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		other := fleettest.Bundle()
		require.NotEqual(t, other.CAs(), l.fleet.bundle.CAs())
		l.fleet.write("clusters/prod/secrets.age", l.fleet.key.Encrypt(string(withAuthoritiesOf(t, l.fleet.bundle, other))))
		l.source.Push(l.fleet.files)
		// A new agent has only seen the refused commit, and must find the bundle of the applied one.
		report = l.run(l.config("agent-2"), func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Revision.Refused != nil
		})
		state := report.Clusters[0].State
		require.Contains(t, display.Text(state.Revision.Refused.Findings[0]), "the secrets bundle has different CAs than the machines")
		require.Equal(t, l.fleet.bundle.CAs(), state.Cluster.CAs)
		require.True(t, readout.Of(state.Machines["cp-1"].Ready).Status, "the machine is still managed")
	})
}

// withAuthoritiesOf gives a bundle's text with the certificate authorities of another.
func withAuthoritiesOf(t *testing.T, bundle, other *secretbundle.Bundle) []byte {
	t.Helper()
	var parts [2]map[string]any
	for n, b := range []*secretbundle.Bundle{bundle, other} {
		text, err := b.Marshal()
		require.NoError(t, err)
		require.NoError(t, yaml.Unmarshal(text, &parts[n]))
	}
	require.Contains(t, parts[1], "certs")
	parts[0]["certs"] = parts[1]["certs"]
	text, err := yaml.Marshal(parts[0])
	require.NoError(t, err)
	return text
}

// TestLong_AMachinePowerCycledOnItsWayIntoEtcdIsMended cuts the power of cp-2 while it joins: Talos promotes a learner only in the boot
// that added it, and retries nothing where the member was added and the data never written.
func TestLong_AMachinePowerCycledOnItsWayIntoEtcdIsMended(t *testing.T) {
	t.Parallel()
	t.Run("before it has a name", func(t *testing.T) { onModel(t, 3, 0, interruptJoin(talossim.AfterMemberAdd, "")) })
	t.Run("as a learner", func(t *testing.T) { onBoth(t, 3, 0, interruptJoin(talossim.BeforePromotion, "cp-2")) })
}

// interruptJoin power-cycles cp-2 once it hangs at the point and its member has the name.
func interruptJoin(point, memberName string) func(*testing.T, *lab) {
	return func(t *testing.T, l *lab) {
		node, reached := l.farm.Node("cp-2"), make(chan struct{}, 1)
		node.Inject(talossim.Fault{Method: point, Kind: talossim.Hang, Times: 1, Reached: reached})
		config := l.config("agent-1")
		agent, stop := start(config)
		defer stop()
		l.await(func() bool { return len(reached) > 0 && l.memberOf("cp-1", "cp-2").Name == memberName })
		require.NoError(t, node.PowerCycle())
		l.await(func() bool { return joining(agent.Report(), "cp-2") })
		// The agent starts to time the join in the pass after the one that records it.
		recorded := agent.Report().Clusters[0].Passes.Count
		l.await(func() bool { return agent.Report().Clusters[0].Passes.Count > recorded+1 })
		l.turn(max(config.Timing.LearnerGrace, config.Timing.NamelessGrace))
		l.await(func() bool { return allReady(agent.Report()) })
		l.oneEtcdOfThree()
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
		require.Equal(t, 1, l.accepted("EtcdRemoveMemberByID")["cp-1"]+l.accepted("EtcdRemoveMemberByID")["cp-3"], "one member was removed by ID")
	}
}

// joining says whether a machine's member is known as one that hasn't joined.
func joining(r Report, machine string) bool {
	if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
		return false
	}
	for _, join := range r.Clusters[0].State.Joins {
		if join.Machine == machine {
			return true
		}
	}
	return false
}

// TestAStateDeletedUnderARunningAgentIsMadeAnewAndNothingIsBootstrappedAgain deletes the state, and everything else of the
// cluster in the store, while the agent runs.
func TestAStateDeletedUnderARunningAgentIsMadeAnewAndNothingIsBootstrappedAgain(t *testing.T) {
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		deleted := false
		report := l.run(l.config("agent-1"), func(r Report) bool {
			if !deleted && allReady(r) {
				deleted = true
				var keys []string
				require.NoError(t, l.store.List(context.Background(), "prod/", "", func(o objectstore.ObjectInfo) error {
					keys = append(keys, o.Key)
					return nil
				}))
				require.NotEmpty(t, keys)
				for _, key := range keys {
					require.NoError(t, l.store.Delete(context.Background(), key))
				}
				return false
			}
			return deleted && allReady(r) && r.Clusters[0].State.Origin == clusterstate.OriginLost
		})
		require.True(t, allReady(report), "%v", report.Problems())
		state := report.Clusters[0].State
		require.Equal(t, clusterstate.OriginLost, state.Origin)
		require.True(t, state.Bootstrap != nil && state.Bootstrap.Adopted, "the etcd that runs is adopted")
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("ApplyConfiguration"))
	})
}

// TestOnePassSeesATriedConfigThrough: a config that nobody confirms would be taken back by the machine.
func TestOnePassSeesATriedConfigThrough(t *testing.T) {
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%v", report.Problems())
		file := l.fleet.files["clusters/prod/cluster.yaml"]
		l.fleet.write("clusters/prod/cluster.yaml", string(file.Data)+"  patches:\n    all: [{inline: {machine: {sysctls: {vm.overcommit_memory: \"1\"}}}}]\n")
		l.source.Push(l.fleet.files)
		report, err := New(l.config("agent-2")).Once(t.Context())
		require.NoError(t, err)
		rollout := statetest.Alone(report.Clusters[0].State).Rollout
		require.True(t, rollout == nil || rollout.Phase == clusterstate.PhaseConfirm || rollout.Phase == clusterstate.PhaseSettle, "%+v", rollout)
		require.Equal(t, map[string]int{"cp-1": 3}, l.accepted("ApplyConfiguration"), "a first config, one try, one confirmation")
	})
}

// TestABackupThatNothingTakesYetIsRefusedAloneAndTheClusterComesUp: the document is said to be left alone.
func TestABackupThatNothingTakesYetIsRefusedAloneAndTheClusterComesUp(t *testing.T) {
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		l.fleet.write("clusters/prod/backup.yaml", `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {s3: {endpoint: "https://s3.example.com", bucket: backups, prefix: prod}}
`)
		l.source.Push(l.fleet.files)
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%v", report.Problems())
		require.Contains(t, strings.Join(report.Clusters[0].State.Revision.NotYet, "; "), "hourly")
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
	})
}

// TestTheWayOutOfABootstrapWhoseMachineIsGoneForGood plays docs/repair.md#the-bootstrap-machine-is-lost to its end: cp-1 dies between its answer and its etcd.
func TestTheWayOutOfABootstrapWhoseMachineIsGoneForGood(t *testing.T) {
	t.Parallel()
	onModel(t, 3, 0, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		l.farm.Node("cp-1").Inject(talossim.Fault{Method: "Bootstrap", Kind: talossim.DropEffect})
		off := false
		report := l.run(l.config("agent-1"), func(r Report) bool {
			if state := stateOf(r); state != nil && state.LoneIntent() != nil && state.LoneIntent().Action == string(core.ActBootstrap) && state.LoneIntent().Outcome == clusterstate.OutcomeOK && !off {
				off = true
				require.NoError(t, l.farm.Node("cp-1").PowerOff())
			}
			return off && strings.Contains(strings.Join(r.Problems(), "\n"), "docs/repair.md#the-bootstrap-machine-is-lost")
		})
		require.Contains(t, strings.Join(report.Problems(), "\n"), "no other machine is bootstrapped")

		// Taken out of Git alone it goes no further, and nobody is bootstrapped beside it.
		delete(l.fleet.files, "clusters/prod/machines/cp-1.yaml")
		l.source.Push(l.fleet.files)
		require.NoError(t, l.store.Delete(context.Background(), "prod/state.json"))
		report = l.run(l.config("agent-2"), reasonIs("NotBootstrapped"))
		require.True(t, reasonIs("NotBootstrapped")(report), "%v", report.Problems())
		require.Empty(t, l.accepted("Bootstrap"), "that of cp-1 was dropped")

		l.push("begin", "ichor-override@prod", bootstrapBody("cp-2", l.uuid("cp-2"), "prod"))
		report = l.run(l.config("agent-3"), inPhase("begin", clusterstate.OperationPaused))
		op := decidetest.OperationNamed(report.Clusters[0].State, "begin")
		require.Contains(t, display.Text(op.Failure), "wait 30 minutes for its discovery entry to expire")
		l.run(l.config("agent-4"), func(Report) bool {
			for _, name := range []string{"cp-2", "cp-3"} {
				seen := l.observe(name)
				if seen.Discovery == nil || slices.ContainsFunc(seen.Discovery, func(m talos.DiscoveredMember) bool { return m.Name == "cp-1" }) {
					return false
				}
			}
			return true
		})
		l.resume(op)
		patient := l.config("agent-5")
		patient.Timing.Patience = ample
		report = l.run(patient, func(r Report) bool {
			return inPhase("begin", clusterstate.OperationCompleted)(r) || inPhase("begin", clusterstate.OperationPaused)(r) && op.Pause < decidetest.OperationNamed(stateOf(r), "begin").Pause
		})
		op = decidetest.OperationNamed(report.Clusters[0].State, "begin")
		require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		require.Equal(t, map[string]int{"cp-2": 1}, l.accepted("Bootstrap"))
	})
}
