package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// pushAndRun commits a new cluster.yaml, and runs an agent until the state of that commit is done.
func pushAndRun(l *lab, config Config, edit func(string) string, done func(*statefile.State) bool) *statefile.State {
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

func rolloutStopped(s *statefile.State) bool { return s.Rollout != nil && s.Rollout.Stopped != "" }

func requireNotStored(t *testing.T, s *statefile.State, text string) {
	stored, err := json.Marshal(s)
	require.NoError(t, err)
	require.NotContains(t, string(stored), text)
}

func TestRollout_ReportsUnknownFlagAfterRollback(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 0)
	config := l.config("agent-1")
	config.Timing.ControlPlaneTry, config.Timing.ComeBack = ample, ample // Only the crash loop ends the try.
	require.True(t, allReady(l.run(config, allReady)))

	const canary, raw = "canary-7f3a9c1e5b", "a line that only the log has"
	l.fleet.write("clusters/prod/secret.yaml.age", l.fleet.key.Encrypt("machine: {nodeAnnotations: {example.com/key: "+canary+"}}\n"))
	require.NoError(t, l.simulator.Node("cp-1").WriteLog("kube-apiserver", raw+" "+canary))
	state := pushAndRun(l, config, withPatches("{file: secret.yaml.age}, {inline: {cluster: {apiServer: {extraArgs: {event-tll: 3h}}}}}"), rolloutStopped)

	require.Regexp(t, "was rolled back: kube-apiserver [^;]*: unknown flag --event-tll", state.Machines["cp-1"].Ready.Message)
	require.Regexp(t, `log=kube-apiserver line=".*Error: unknown flag: --event-tll`, l.log.String())
	require.Contains(t, l.log.String(), raw+" (hidden)")
	require.NotContains(t, l.log.String(), canary)
	requireNotStored(t, state, raw)
}

// nodesWithLog gives every modelled component a log of 30 lines and a last one. Without that, reads fail.
type nodesWithLog struct {
	Nodes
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
	config.OpenNodes = func(bundle *talos.Bundle) Nodes { return nodesWithLog{l.openNodes(bundle), last} }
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
			require.Regexp(t, "was rolled back: "+component+`[^;]*: search the agent's log for "component failed"`, state.Machines["cp-1"].Ready.Message)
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
		require.Contains(t, state.Rollout.Stopped, "was rolled back")
		require.NotContains(t, state.Rollout.Stopped, "agent's log")
		require.Equal(t, 1, strings.Count(l.log.String(), "cannot read the log"))
	})
}

func TestRollout_LogsNoFailureWhenHealthy(t *testing.T) {
	onModel(t, 3, 0, func(t *testing.T, l *lab) {
		config := configWithLog(t, l, "unknown flag: --old")
		pushAndRun(l, config, withPatches("{inline: {cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}}}"), func(s *statefile.State) bool { return s.Ready.Status })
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
			func(s *statefile.State) bool { return s.Ready.Reason == "UpgradeStopped" })
		require.Regexp(t, "kube-apiserver [^;]*: unknown feature gate Removed", state.Ready.Message)
	})
}
