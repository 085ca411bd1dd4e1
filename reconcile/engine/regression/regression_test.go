package regression_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/statefile/clusterstate"
)

var (
	began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	older = began.Add(-time.Hour)
	now   = began.Add(time.Hour)
	agent = workload.Ref{Kind: workload.DaemonSet, Name: "sys/agent"}
	web   = workload.Ref{Kind: workload.Deployment, Name: "shop/web"}
)

// world has the changed machine w-1, the unchanged w-2, and w-3, which is being drained.
type world struct {
	regression.Scene
	place      regression.Place
	node       workload.Node
	agent, web workload.Owner
	deleted    bool
}

func healthy() *world {
	return &world{
		Scene: regression.Scene{Quiet: 30 * time.Second, Began: began, Recent: true, Ignores: func(string) bool { return false }},
		place: regression.Place{Machine: "w-1", Standing: regression.Changed, Node: kube.Node{Name: "w-1", BootID: "1", Heartbeat: now}},
		node: workload.Node{Devices: map[string]int64{"x/gpu": 2, "x/none": 0}, Pods: []workload.Pod{
			{Owner: agent, Node: "w-1", Ready: true, Containers: "a", Cause: "it exits"},
			{Owner: web, Name: "web-0", Node: "w-1", Ready: true, Created: older},
		}},
		agent: workload.Owner{Generation: 1, Desired: 3, Ready: 3},
		web:   workload.Owner{Template: "a", Desired: 3, Ready: 3},
	}
}

func (w *world) scene() regression.Scene {
	w.View = workload.View{Nodes: map[string]workload.Node{"w-1": w.node}, Owners: map[workload.Ref]workload.Owner{web: w.web}}
	if !w.deleted {
		w.Owners[agent] = w.agent
	}
	w.Places = map[string]regression.Place{
		"w-1": w.place,
		"w-2": {Machine: "w-2", Standing: regression.Unchanged},
		"w-3": {Machine: "w-3", Standing: regression.Changing},
	}
	return w.Scene
}

type events []func(*world)

func (list events) happen(w *world) {
	for _, event := range list {
		event(w)
	}
}

func TestCompareNode(t *testing.T) {
	noAgent := func(w *world) { w.node.Pods = w.node.Pods[1:] }
	noGPU := func(w *world) { w.node.Devices = nil }
	unwanted := func(w *world) { w.agent.Desired-- }
	rebooted := func(w *world) { w.place.BootID = "2" }
	agentStarted := func(w *world) { w.node.Pods[0].Containers = "b" }
	restarted := func(ago time.Duration) func(*world) {
		return func(w *world) { w.node.Pods[0].Restarted, w.node.Pods[0].LastRun = now.Add(-ago), 20*time.Second }
	}
	killed := func(w *world) {
		w.node.Pods[1] = workload.Pod{Owner: web, Name: "web-0", Created: older, Ended: true, Leaving: true, Cause: "it is failed"}
	}
	const killedText = "the kubelet of w-1 has ended pod web-0 of Deployment shop/web: it is failed"
	for name, test := range map[string]struct {
		events events
		want   string
	}{
		"nothing":               {nil, ""},
		"stale status":          {events{rebooted}, "DaemonSet sys/agent is not ready on w-1: the status of its pod is from before the reboot"},
		"between crashes":       {events{restarted(35 * time.Second)}, "DaemonSet sys/agent is not ready on w-1: it exits"},
		"outlived its crash":    {events{restarted(40 * time.Second)}, ""},
		"pod gone":              {events{noAgent}, "DaemonSet sys/agent has no pod on w-1"},
		"no longer wanted":      {events{noAgent, unwanted}, ""},
		"deleted":               {events{noAgent, func(w *world) { w.deleted = true }}, ""},
		"updated without GPUs":  {events{noGPU, func(w *world) { w.agent.Generation++ }}, "w-1 had 2 x/gpu and now has 0"},
		"refused":               {events{noAgent, func(w *world) { w.agent.Refusal = "it violates PodSecurity" }}, "DaemonSet sys/agent has no pod on w-1: it violates PodSecurity"},
		"label lost with GPU":   {events{noAgent, noGPU, unwanted}, "w-1 had 2 x/gpu and now has 0"},
		"killed":                {events{killed}, killedText},
		"killed for its labels": {events{killed, func(w *world) { w.place.Relabeled = true }}, ""},
		"ended by the shutdown": {events{killed, rebooted, agentStarted}, ""},
		"rejected after a boot": {events{killed, rebooted, agentStarted, func(w *world) { w.node.Pods[1].Rejected = true }}, killedText},
		"runs there again": {events{killed, func(w *world) {
			w.node.Pods = append(w.node.Pods, workload.Pod{Owner: web, Ready: true, Created: now})
		}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := healthy()
			machine := &clusterstate.TrialMachine{BootID: "1", Taken: began, Before: w.scene().NodeBaseline("w-1")}
			test.events.happen(w)
			got := ""
			for _, f := range w.scene().CompareNode(w.place, machine) {
				got += display.Text(f.Message)
			}
			require.Equal(t, test.want, got)
		})
	}
}

func TestCompareOwner(t *testing.T) {
	fails := func(node string, created time.Time) func(*world) {
		return func(w *world) {
			w.web.Ready--
			w.web.Unready = append(w.web.Unready, workload.Pod{Owner: web, Node: node, Created: created, Started: node != ""})
		}
	}
	scale := func(by int) func(*world) {
		return func(w *world) {
			w.web.Desired += by
			w.web.Ready += by
		}
	}
	draining := func(w *world) { w.Displaced = map[workload.Ref]time.Time{web: began} }
	for name, test := range map[string]struct {
		before, after events
		want          string
	}{
		"nothing":                    {nil, nil, ""},
		"on the changed machine":     {nil, events{fails("w-1", older)}, "Fails w-1[]"},
		"and an autoscaler":          {nil, events{fails("w-1", older), scale(1)}, "Fails w-1[]"},
		"unready before":             {events{fails("w-1", older)}, nil, ""},
		"another was unready before": {events{fails("w-2", older)}, events{fails("w-1", older)}, "Fails w-1[]"},
		"another was on a dead Node": {events{fails("dead", older)}, events{fails("w-1", older)}, "Fails w-1[]"},
		"replacement":                {nil, events{fails("w-2", now)}, "Elsewhere [w-2]"},
		"long after the change":      {nil, events{fails("w-2", now), func(w *world) { w.Recent = false }}, ""},
		"one bystander":              {nil, events{fails("w-2", older)}, ""},
		"two bystanders":             {nil, events{fails("w-2", older), fails("w-2", older)}, "Elsewhere [w-2]Elsewhere [w-2]"},
		"the only pod":               {events{scale(-2)}, events{fails("w-2", older)}, "Elsewhere [w-2]"},
		"an old crash loop":          {events{scale(-2)}, events{fails("w-2", older), func(w *world) { w.web.Unready[0].Restarts = 90 }}, ""},
		"pod on a dead Node":         {nil, events{fails("dead", now)}, "unknown"},
		"pod on a changing machine":  {nil, events{fails("w-3", older)}, "unknown"},
		"unscheduled":                {nil, events{fails("", now)}, "Elsewhere []"},
		"unscheduled for its labels": {nil, events{fails("", now), func(w *world) { w.place.Relabeled = true }}, "Elsewhere []"},
		"no room left":               {nil, events{fails("", now), func(w *world) { w.LostRoom = true }}, "unknown"},
		"scale-up without room":      {nil, events{scale(1), fails("", now)}, ""},
		"scale-down of failing pods": {events{fails("w-2", older)}, events{func(w *world) { w.web = workload.Owner{Desired: 1, Ready: 1} }, fails("w-1", older)}, "Fails w-1[]"},
		"scale-down":                 {nil, events{scale(-2)}, ""},
		"pod not created":            {nil, events{func(w *world) { w.web.Ready-- }}, "Elsewhere []"},
		"displaced and started":      {nil, events{draining, fails("w-1", now)}, "unknown"},
		"displaced and not started":  {nil, events{draining, fails("w-1", now), func(w *world) { w.web.Unready[0].Started = false }}, "NotStarted w-1[]"},
	} {
		t.Run(name, func(t *testing.T) {
			w := healthy()
			test.before.happen(w)
			baseline := w.scene().OwnerBaseline(web)
			test.after.happen(w)
			result, findings := w.scene().CompareOwner(baseline)
			require.Equal(t, len(findings) > 0, result == regression.Worse)
			got := ""
			if result == regression.Unknown {
				got = "unknown"
			}
			for _, f := range findings {
				got += fmt.Sprintf("%s %s%v", f.Symptom, f.Machine, f.On)
			}
			require.Equal(t, test.want, got)
		})
	}
}

func TestCompareOwner_StatefulSetLosesAWorkingPodToAScaleDown(t *testing.T) {
	db := workload.Ref{Kind: workload.StatefulSet, Name: "shop/db"}
	broken := []workload.Pod{{Owner: db, Node: "w-1", Created: older, Started: true}}
	scene := healthy().scene()
	scene.Owners[db] = workload.Owner{Desired: 3, Ready: 2, Unready: broken}
	baseline := scene.OwnerBaseline(db)
	scene.Owners[db] = workload.Owner{Desired: 2, Ready: 1, Unready: broken}
	result, _ := scene.CompareOwner(baseline)
	require.Equal(t, regression.Better, result)
}

func TestCompareOwner_CordonExcusesOnlyTheDrainedPods(t *testing.T) {
	w := healthy()
	baseline := w.scene().OwnerBaseline(web)
	baseline.Cordoned = 1
	for _, want := range []regression.Result{regression.Unknown, regression.Worse} {
		w.web.Ready--
		w.web.Unready = append(w.web.Unready, workload.Pod{Owner: web, Created: now})
		result, _ := w.scene().CompareOwner(baseline)
		require.Equal(t, want, result)
	}
}

func TestReplaced(t *testing.T) {
	w := healthy()
	baseline := w.scene().OwnerBaseline(web)
	w.web.Generation++
	require.False(t, w.scene().Replaced(baseline), "scaling")
	w.web.Template = "b"
	require.True(t, w.scene().Replaced(baseline))
	w.Reported = map[workload.Ref]bool{web: true}
	require.False(t, w.scene().Replaced(baseline), "an update after the report")
}

func TestNodeBaseline_OmitsAnOwnerThatIsBeingUpdated(t *testing.T) {
	w := healthy()
	require.Len(t, w.scene().NodeBaseline("w-1"), 3)
	w.agent.Updating = true
	require.Len(t, w.scene().NodeBaseline("w-1"), 2)
}
