//go:build !unit

package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/talossim"
)

// TestLong_ALiveChangeReachesEveryMachine changes a setting in Git on machines that booted from their disks, as installed
// machines do: each is tried once and confirmed once, and keeps the change over a power cycle.
func TestLong_ALiveChangeReachesEveryMachine(t *testing.T) {
	t.Parallel()
	onBoth(t, 1, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		file := l.fleet.files["clusters/prod/cluster.yaml"]
		l.fleet.write("clusters/prod/cluster.yaml", string(file.Data)+`  patches:
    all: [{file: sysctls.yaml}]
`)
		l.fleet.write("clusters/prod/sysctls.yaml", "machine: {sysctls: {vm.overcommit_memory: \"1\"}}\n")
		commit := l.source.Push(l.fleet.files)
		before := l.accepted("ApplyConfiguration")
		report = l.run(l.config("agent-2"), func(r Report) bool {
			return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && statetest.Alone(r.Clusters[0].State).Rollout == nil
		})
		require.True(t, allReady(report), "%+v", report.Problems())
		for name, calls := range l.accepted("ApplyConfiguration") {
			require.Equal(t, 2, calls-before[name], "%s: one try and one confirmation", name)
		}
		for _, node := range l.farm {
			o := l.runs(node.Name())
			require.Equal(t, "1", o.Active.Machine().Sysctls()["vm.overcommit_memory"], node.Name())
			require.NotNil(t, o.Persistent, node.Name())
			require.Equal(t, "1", o.Persistent.Machine().Sysctls()["vm.overcommit_memory"], node.Name())
		}
		require.NotContains(t, strings.Join(report.Problems(), "; "), "ForeignConfig")
	})
}

// TestADriftMadeBehindTheAgentsBackIsMended changes a machine's config by hand: it is tried back and confirmed.
func TestADriftMadeBehindTheAgentsBackIsMended(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		agent, stop := start(l.config("agent-1"))
		defer stop()
		ready := func() {
			t.Helper()
			l.await(func() bool { return allReady(agent.Report()) })
		}
		ready()
		worker, before := l.farm.Node("w-1"), l.runs("w-1")
		text, err := before.Active.Bytes()
		require.NoError(t, err)
		byHand := strings.Replace(string(text), "machine:\n", "machine:\n    sysctls:\n        vm.swappiness: \"7\"\n", 1)
		l.applyByHand("w-1", []byte(byHand))
		l.await(func() bool {
			o := l.runs("w-1")
			return o.ActiveDigest == before.ActiveDigest && o.PersistentDigest == before.ActiveDigest
		})
		ready()

		var modes []string
		for _, entry := range worker.Journal() {
			if entry.Accepted && strings.HasSuffix(entry.Method, "/ApplyConfiguration") {
				modes = append(modes, fmt.Sprint(entry.Request["mode"]))
			}
		}
		require.Equal(t, []string{"no_reboot", "no_reboot", "try", "no_reboot"}, modes, "the first config, the hand, the try and its confirmation")
	})
}

func TestWorkerLabelsAndTaints_ReachNode(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	const file = "clusters/prod/machines/w-1.yaml"
	original := string(l.fleet.files[file].Data)
	api, err := OpenKubernetes(time.Now)(l.fleet.bundle, []string{l.farm[0].Address()})
	require.NoError(t, err)
	apply := func(agent, spec string) kube.Node {
		l.fleet.write(file, original+spec)
		commit := l.source.Push(l.fleet.files)
		report := l.run(l.config(agent), func(r Report) bool { return allReady(r) && r.Clusters[0].State.Revision.Applied == commit })
		require.True(t, allReady(report), "%+v", report.Problems())
		nodes, err := api.Nodes(t.Context())
		require.NoError(t, err)
		require.Len(t, nodes, 2)
		return nodes[1]
	}

	const spec = "  labels: {node-role.kubernetes.io/worker: '', rack: a}\n  taints: ['dedicated=db:NoSchedule']\n"
	node := apply("agent-1", spec)
	require.Subset(t, node.Metadata, []string{"node-role.kubernetes.io/worker=", "rack=a", "dedicated=db:NoSchedule"})

	require.NoError(t, gate.AdaptKubernetes(api).UpdateNode(t.Context(), node, []string{"foreign:NoSchedule"}, []string{"dedicated=db:NoSchedule"}))
	require.ElementsMatch(t, []string{"foreign:NoSchedule", "dedicated=db:NoSchedule"}, apply("agent-2", spec).Taints)

	node = apply("agent-3", "  taints: ['gpu:NoSchedule']\n")
	require.ElementsMatch(t, []string{"foreign:NoSchedule", "gpu:NoSchedule"}, node.Taints)
	require.NotContains(t, node.Metadata, "node-role.kubernetes.io/worker=")
}

// wants puts a udev rule, which Talos takes at a boot alone, and what is to be known of rollouts into the cluster's file.
func (l *lab) wants(rule, rollout string) string {
	l.t.Helper()
	text := string(l.fleet.files["clusters/prod/cluster.yaml"].Data)
	text, _, _ = strings.Cut(text, "  patches:")
	l.fleet.write("clusters/prod/cluster.yaml", text+"  patches: {all: [{file: udev.yaml}]}\n"+rollout)
	l.fleet.write("clusters/prod/udev.yaml", fmt.Sprintf("machine: {udev: {rules: ['SUBSYSTEM==\"block\", ENV{ICHOR}=%q']}}\n", rule))
	return l.source.Push(l.fleet.files)
}

// everywhere is that every machine runs a revision and nothing is under way.
func everywhere(commit string) func(Report) bool {
	return func(r Report) bool {
		return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && statetest.Alone(r.Clusters[0].State).Rollout == nil && r.Clusters[0].State.Lock == nil
	}
}

// rebootsInOrder are the machines that accepted a reboot, as they did.
func (l *lab) rebootsInOrder() []string {
	type reboot struct {
		machine string
		at      time.Time
	}
	var reboots []reboot
	for _, node := range l.farm {
		for _, entry := range node.Journal() {
			if entry.Accepted && strings.HasSuffix(entry.Method, "/Reboot") {
				reboots = append(reboots, reboot{node.Name(), entry.Time})
			}
		}
	}
	sort.Slice(reboots, func(i, j int) bool { return reboots[i].at.Before(reboots[j].at) })
	names := make([]string, len(reboots))
	for n, r := range reboots {
		names[n] = r.machine
	}
	return names
}

// runsRule is that each of these machines runs with a udev rule.
func (l *lab) runsRule(rule string, machines ...string) {
	l.t.Helper()
	for _, name := range machines {
		require.Contains(l.t, strings.Join(l.runs(name).Active.Machine().Udev().Rules(), "\n"), fmt.Sprintf("%q", rule), name)
	}
}

// TestAChangeThatNeedsRebootsGoesMachineByMachine rolls one over three control planes and two workers: each is emptied, rebooted once and
// takes pods again before the next is begun. The promises that are watched are that one machine is away at a time and etcd keeps its quorum.
func TestAChangeThatNeedsRebootsGoesMachineByMachine(t *testing.T) {
	t.Parallel()
	onBoth(t, 3, 2, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		l.run(l.config("bring-up"), allReady)
		commit := l.wants("one", "")
		ready := everywhere(commit)
		worst := 0
		report := l.run(l.config("agent-1"), func(r Report) bool {
			worst = max(worst, rebooted(l))
			return ready(r)
		})
		require.True(t, ready(report), "%+v", report.Problems())
		order := l.rebootsInOrder()
		require.ElementsMatch(t, []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2"}, order, "each once")
		require.LessOrEqual(t, worst, 1, "of the machines one at a time is away")
		require.Empty(t, l.cordonedNodes())
		l.runsRule("one", order...)
		l.promisesKept()
	})
}

// rebooted is how many machines don't run a kubelet just now.
func rebooted(l *lab) int {
	away := 0
	for _, node := range l.farm {
		if !node.KubeletUp() {
			away++
		}
	}
	return away
}

// TestRebootsForAChangeWaitForAWindowOrForSomebodyWhoSigns has a change stored that needs reboots: with a window that is closed and with
// manual nothing is rebooted, a signed reboot ends the wait of its machine, and a window that is open that of the rest.
func TestRebootsForAChangeWaitForAWindowOrForSomebodyWhoSigns(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 2, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		l.run(l.config("bring-up"), allReady)
		waits := map[string]string{"cp-1": "RebootRequired", "w-1": "RebootRequired", "w-2": "RebootRequired"}

		far := inHalfADay()
		l.wants("one", fmt.Sprintf("  rollout: {reboots: window, windows: [{schedule: %q, duration: 1h}]}\n", far))
		report := l.run(l.config("agent-1"), says(waits))
		require.Contains(t, statetest.Text(saysOf(report, "w-1").Message), "machine.udev")
		require.Contains(t, statetest.Text(saysOf(report, "w-1").Message), "it reboots in a maintenance window (the next opens at ")
		require.Contains(t, statetest.Text(saysOf(report, "w-1").Message), ":30Z)")

		l.wants("one", "  rollout: {reboots: manual}\n")
		report = l.run(l.config("agent-2"), func(r Report) bool {
			return says(waits)(r) && strings.Contains(statetest.Text(saysOf(r, "w-1").Message), "reboot it with 'ichor node reboot w-1 --cluster prod'")
		})
		require.True(t, says(waits)(report), "%+v", report.Problems())
		require.Empty(t, l.accepted("Reboot"))

		l.does("reboot-w-1", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"), clusterstate.OperationCompleted)
		report = l.run(l.config("agent-3"), says(map[string]string{"cp-1": "RebootRequired", "w-1": "Ready", "w-2": "RebootRequired"}))
		require.True(t, saysOf(report, "w-1").Status, "%+v", saysOf(report, "w-1"))
		require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
		l.runsRule("one", "w-1")

		began := time.Now().UTC().Add(-time.Hour)
		commit := l.wants("one", fmt.Sprintf("  rollout: {reboots: window, windows: [{schedule: '%d %d * * *', duration: 23h}]}\n", began.Minute(), began.Hour()))
		report = l.run(l.config("agent-4"), everywhere(commit))
		require.True(t, everywhere(commit)(report), "%+v", report.Problems())
		require.Equal(t, map[string]int{"cp-1": 1, "w-1": 1, "w-2": 1}, l.accepted("Reboot"))
		require.Empty(t, l.cordonedNodes())
		l.runsRule("one", "cp-1", "w-1", "w-2")
	})
}

// apiServerProbe asks each control plane's own /readyz, independently of the agent.
type apiServerProbe struct {
	readiness *fleettest.Readiness
	hosts     []string
	// outage is set once fewer than two API servers were ready.
	outage atomic.Bool
}

// probeAPIServers waits until all API servers are ready, and then polls them until the test ends.
func probeAPIServers(t *testing.T, l *lab) *apiServerProbe {
	readiness, err := fleettest.NewReadiness(l.fleet.bundle)
	require.NoError(t, err)
	t.Cleanup(readiness.Close)
	p := &apiServerProbe{readiness: readiness}
	for _, node := range l.farm {
		l.await(func() bool { return readiness.Check(t.Context(), node.Address()) == nil })
		p.hosts = append(p.hosts, node.Address())
	}
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
			if p.count(t.Context(), isServing) < 2 {
				p.outage.Store(true)
			}
		}
	})
	return p
}

// isServing includes a server that is only slow, because etcd stalls on a busy machine whatever the agent does.
func isServing(err error) bool {
	return err == nil || errors.Is(err, context.DeadlineExceeded) || strings.HasSuffix(err.Error(), "not ready (etcd)")
}

func (p *apiServerProbe) count(ctx context.Context, counts func(error) bool) int {
	var count atomic.Int32
	var asking sync.WaitGroup
	for _, host := range p.hosts {
		asking.Go(func() {
			if counts(p.readiness.Check(ctx, host)) {
				count.Add(1)
			}
		})
	}
	asking.Wait()
	return int(count.Load())
}

func TestLong_Rollout_KeepsTwoAPIServersReady(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 3, 0)
	config := l.config("agent-1")
	require.True(t, allReady(l.run(config, allReady)))
	probe := probeAPIServers(t, l)

	const file = "clusters/prod/cluster.yaml"
	original := string(l.fleet.files[file].Data)
	push := func(args string) string {
		l.fleet.write(file, original+"  patches:\n    controlPlane:\n    - inline: {cluster: {apiServer: {extraArgs: {"+args+"}}}}\n")
		return l.source.Push(l.fleet.files)
	}
	running := func(flag string) (names []string) {
		for _, node := range l.farm {
			if slices.Contains(node.(*talossim.Node).APIServerArgs(), flag) {
				names = append(names, node.Name())
			}
		}
		return names
	}
	serving := func(flag string) bool { return len(running(flag)) == 3 && probe.count(t.Context(), isServing) == 3 }
	broken := map[string]bool{}
	runUntil := func(what string, done func(Report) bool) {
		t.Helper()
		reached := false
		report := l.run(config, func(r Report) bool {
			for _, name := range running("--event-tll=3h") {
				broken[name] = true
			}
			reached = len(r.Clusters) > 0 && r.Clusters[0].State != nil && done(r)
			return reached || probe.outage.Load()
		})
		require.False(t, probe.outage.Load(), "%s: fewer than two API servers were ready", what)
		require.True(t, reached, "%s: %v", what, report.Problems())
	}
	rollOutValidFlag := func(what string) {
		t.Helper()
		commit, early := push("event-ttl: 2h"), false
		runUntil(what, func(r Report) bool {
			if !allReady(r) || r.Clusters[0].State.Revision.Applied != commit {
				return false
			}
			done := serving("--event-ttl=2h")
			early = early || !done
			return done
		})
		require.False(t, early, "%s: Ready before every API server served with the flag", what)
	}

	rollOutValidFlag("the valid flag")

	push("event-tll: 3h")
	var stopped string
	runUntil("the invalid flag is rolled back", func(r Report) bool {
		for name, m := range r.Clusters[0].State.Machines {
			if broken[name] && readout.Of(m.Ready).Reason == "RolloutStopped" && strings.Contains(statetest.Message(m.Ready), "kube-apiserver") {
				stopped = name
				return !allReady(r) && serving("--event-ttl=2h")
			}
		}
		return false
	})

	rollOutValidFlag("the revert")
	require.Equal(t, map[string]bool{stopped: true}, broken)
	l.promisesKept()
}

// The old API server would keep serving, so the commit is refused before a machine gets it.
func TestLong_Rollout_RejectsFlagThatTalosReserves(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 0)
	config := l.config("agent-1")
	require.True(t, allReady(l.run(config, allReady)))

	const file = "clusters/prod/cluster.yaml"
	l.fleet.write(file, string(l.fleet.files[file].Data)+"  patches: {all: [{inline: {cluster: {apiServer: {extraArgs: {etcd-servers: other}}}}}]}\n")
	commit := l.source.Push(l.fleet.files)
	report := l.run(config, func(r Report) bool {
		return len(r.Clusters) > 0 && r.Clusters[0].State != nil && (r.Clusters[0].State.Revision.Refused != nil || r.Clusters[0].State.Revision.Applied == commit)
	})
	require.NotEqual(t, commit, report.Clusters[0].State.Revision.Applied)
	require.Contains(t, fmt.Sprint(report.Problems()), "reserved-flag: cp-1: kube-apiserver does not start with --etcd-servers")
}

// pushAndRun commits a new cluster.yaml, and runs an agent until the state of that commit is done.
func pushAndRun(l *lab, config Config, edit func(string) string, done func(*clusterstate.State) bool) *clusterstate.State {
	const file = "clusters/prod/cluster.yaml"
	l.fleet.write(file, edit(string(l.fleet.files[file].Data)))
	commit := l.source.Push(l.fleet.files)
	return l.run(config, func(r Report) bool {
		return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Revision.Applied == commit && done(r.Clusters[0].State)
	}).Clusters[0].State
}

func withPatches(list string) func(string) string {
	return func(cluster string) string { return cluster + "  patches: {all: [" + list + "]}\n" }
}

func rolloutStopped(s *clusterstate.State) bool {
	return statetest.Alone(s).Rollout != nil && statetest.Alone(s).Rollout.Stopped != diag.None
}

func requireNotStored(t *testing.T, s *clusterstate.State, text string) {
	stored, err := json.Marshal(s)
	require.NoError(t, err)
	require.NotContains(t, string(stored), text)
}

func TestLong_Rollout_ReportsUnknownFlagAfterRollback(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 0)
	config := l.config("agent-1")
	config.Timing.ControlPlaneTry, config.Timing.ComeBack = ample, ample // Only the crash loop ends the try.
	require.True(t, allReady(l.run(config, allReady)))

	const canary, raw = "canary-7f3a9c1e5b", "a line that only the log has"
	l.fleet.write("clusters/prod/secret.yaml.age", l.fleet.key.Encrypt("machine: {nodeAnnotations: {example.com/key: "+canary+"}}\n"))
	require.NoError(t, l.simulator.Node("cp-1").WriteLog("kube-apiserver", raw+" "+canary))
	state := pushAndRun(l, config, withPatches("{file: secret.yaml.age}, {inline: {cluster: {apiServer: {extraArgs: {event-tll: 3h}}}}}"), rolloutStopped)

	require.Regexp(t, "was rolled back: kube-apiserver [^;]*: unknown flag --event-tll", statetest.Message(state.Machines["cp-1"].Ready))
	require.Regexp(t, `log=kube-apiserver line=".*Error: unknown flag: --event-tll`, l.log.String())
	require.Contains(t, l.log.String(), raw+" (hidden)")
	require.NotContains(t, l.log.String(), canary)
	requireNotStored(t, state, raw)
}

// nodesWithLog gives every modelled component a log of 30 lines and a last one. Without that, reads fail.
type nodesWithLog struct {
	gate.Nodes
	last string
}

func (n nodesWithLog) LastLines(_ context.Context, _ talos.Target, log health.Log, _ int) (lines []string, err error) {
	if n.last == "" {
		return nil, errors.New("no log")
	}
	for k := range 30 {
		lines = append(lines, fmt.Sprintf("raw-%s-%d.", log.Name, k))
	}
	return append(lines, n.last), nil
}

func configWithLog(t *testing.T, l *lab, last string) Config {
	config := l.config("agent-1")
	config.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes { return nodesWithLog{l.openNodes(bundle), last} }
	require.True(t, allReady(l.run(config, allReady)))
	return config
}

func TestRollout_LogsLastLinesOnce(t *testing.T) {
	for component, patch := range map[string]string{
		"kube-apiserver": "{cluster: {apiServer: {extraArgs: {" + model.FlagStopsAPIServer + ": x}}}}",
		"kubelet":        "{machine: {kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": x}}}}", // It runs, but is unhealthy.
	} {
		onModel(t, 1, 0, func(t *testing.T, l *lab) {
			state := pushAndRun(l, configWithLog(t, l, "raw-panic"), withPatches("{inline: "+patch+"}"), rolloutStopped)
			require.Regexp(t, "was rolled back: "+component+`.*; revert the commit`, statetest.Message(state.Machines["cp-1"].Ready))
			requireNotStored(t, state, "raw-")
			log := l.log.String()
			require.Equal(t, 1, strings.Count(log, `msg="component failed"`))
			require.Equal(t, failureLines, strings.Count(log, `msg="component log"`))
			require.Contains(t, log, "raw-"+component+"-29.")
			require.Less(t, strings.Index(log, "raw-panic"), strings.Index(log, "RolloutStopped"))
		})
	}
}

func TestRollout_RollsBackWithoutLog(t *testing.T) {
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		state := pushAndRun(l, configWithLog(t, l, ""), withPatches("{inline: {cluster: {apiServer: {extraArgs: {"+model.FlagStopsAPIServer+": x}}}}}"), rolloutStopped)
		require.Contains(t, display.Text(statetest.Alone(state).Rollout.Stopped), "was rolled back")
		require.NotContains(t, display.Text(statetest.Alone(state).Rollout.Stopped), "agent's log")
		require.Equal(t, 1, strings.Count(l.log.String(), "cannot read the log"))
	})
}

func TestRollout_LogsNoFailureWhenHealthy(t *testing.T) {
	onModel(t, 3, 0, func(t *testing.T, l *lab) {
		config := configWithLog(t, l, "unknown flag: --old")
		pushAndRun(l, config, withPatches("{inline: {cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}}}"), func(s *clusterstate.State) bool { return readout.Of(s.Ready).Status })
		require.NotContains(t, l.log.String(), componentFailed)
	})
}

func TestUpgrade_ReportsWhyComponentExited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newModelLab(t, 1, 0)
		config := configWithLog(t, l, "Error: unrecognized feature gate: Removed")
		l.model.Lock()
		l.model.Images = map[string]model.ImageFault{"kube-apiserver:v1.36.3": model.ImageNeverReady}
		l.model.Unlock()
		state := pushAndRun(l, config, func(cluster string) string { return strings.Replace(cluster, "v1.36.2", "v1.36.3", 1) },
			func(s *clusterstate.State) bool { return readout.Of(s.Ready).Reason == "UpgradeStopped" })
		require.Regexp(t, "kube-apiserver [^;]*: unknown feature gate Removed", statetest.Message(state.Ready))
	})
}
