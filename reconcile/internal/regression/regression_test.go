package regression_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/statefile"
)

var (
	before = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	now    = before.Add(time.Hour)
	agent  = workload.Ref{Kind: workload.DaemonSet, Name: "sys/agent"}
	web    = workload.Ref{Kind: workload.Deployment, Name: "shop/web"}
)

type world struct {
	regression.Scene
	node       workload.Node
	agent, web workload.Owner
	deleted    bool
}

func healthy() *world {
	return &world{
		Scene: regression.Scene{Node: kube.Node{Name: "w-1", BootID: "1", Heartbeat: now}, Quiet: 30 * time.Second,
			Down: func(node string) bool { return node == "dead" }, Ignores: func(string) bool { return false }},
		node: workload.Node{Devices: map[string]int64{"x/gpu": 2, "x/none": 0}, Pods: []workload.Pod{
			{Owner: agent, Node: "w-1", Ready: true, Containers: "a", Cause: "it exits"}, {Owner: web, Name: "web-0", Node: "w-1", Ready: true}}},
		agent: workload.Owner{Generation: 1, Desired: 3}, web: workload.Owner{Generation: 1},
	}
}

func (w *world) scene() regression.Scene {
	w.View = workload.View{Nodes: map[string]workload.Node{"w-1": w.node}, Owners: map[workload.Ref]workload.Owner{web: w.web}}
	if !w.deleted {
		w.Owners[agent] = w.agent
	}
	return w.Scene
}

func unready(node string, created time.Time) func(*world) {
	return func(w *world) {
		w.web.Missing, w.web.Unready = 1, []workload.Pod{{Owner: web, Name: "web-1", Node: node, Created: created, Cause: "it waits"}}
	}
}

func TestCompare(t *testing.T) {
	noAgent := func(w *world) { w.node.Pods = w.node.Pods[1:] }
	restarted := func(ago time.Duration) func(*world) {
		return func(w *world) { w.node.Pods[0].Restarted, w.node.Pods[0].LastRun = now.Add(-ago), 20*time.Second }
	}
	for name, test := range map[string]struct {
		change func(*world)
		want   string
	}{
		"nothing":              {func(*world) {}, ""},
		"stale status":         {func(w *world) { w.Node.BootID = "2" }, "DaemonSet sys/agent is not ready on w-1: the status of its pod is from before the reboot"},
		"between crashes":      {restarted(35 * time.Second), "DaemonSet sys/agent is not ready on w-1: it exits"},
		"outlived its crash":   {restarted(40 * time.Second), ""},
		"pod gone":             {noAgent, "DaemonSet sys/agent has no pod on w-1"},
		"no longer wanted":     {func(w *world) { noAgent(w); w.agent.Desired-- }, ""},
		"plugin deleted":       {func(w *world) { noAgent(w); w.deleted, w.node.Devices = true, nil }, ""},
		"label lost with GPU":  {func(w *world) { noAgent(w); w.agent.Desired--; w.node.Devices = nil }, "w-1 had 2 x/gpu and now has 0"},
		"replacement":          {unready("w-2", now), "pod web-1 of Deployment shop/web is not ready on w-2: it waits"},
		"older pod elsewhere":  {unready("w-2", before.Add(-time.Hour)), ""},
		"pod on a dead Node":   {unready("dead", now), ""},
		"unscheduled":          {unready("", now), "pod web-1 of Deployment shop/web is not ready: it waits"},
		"unscheduled by taint": {func(w *world) { unready("", now)(w); w.Moved = true }, ""},
		"no room left":         {func(w *world) { unready("", now)(w); w.Reduced = true }, ""},
		"deployed meanwhile":   {func(w *world) { unready("w-1", now)(w); w.web.Generation++ }, ""},
		"pod not created":      {func(w *world) { w.web.Missing = 1 }, "Deployment shop/web lacks 1 of its replicas"},
	} {
		t.Run(name, func(t *testing.T) {
			w, got := healthy(), ""
			check := &statefile.WorkloadCheck{Machine: "w-1", BootID: "1", Taken: before, Before: regression.Baseline(w.scene(), 10)}
			test.change(w)
			for _, f := range regression.Compare(w.scene(), check) {
				got += f.Text
			}
			require.Equal(t, test.want, got)
		})
	}
}

func TestBaseline(t *testing.T) {
	w := healthy()
	require.Len(t, regression.Baseline(w.scene(), 10), 3)
	require.Equal(t, []statefile.Workload{{Kind: workload.Device, Name: "x/gpu", Count: 2}}, regression.Baseline(w.scene(), 1))
	w.agent.Updating, w.web.Missing = true, 1
	require.Len(t, regression.Baseline(w.scene(), 10), 1)
}
