package upgrade

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// kubernetesObjection returns why the queue must not start, however long it waits.
func kubernetesObjection(d *steps.Decision, queue []change) core.Verdict {
	for _, c := range queue {
		if c.image == "" {
			continue
		}
		seen, _ := d.In.Observed(c.machine)
		from, to := imagename.ReleaseOf(seen.Config.Images.Of(c.component)), imagename.ReleaseOf(c.image)
		switch {
		case c.component != render.Kubelet && c.component != render.Proxy && minor(to) > minor(from)+1:
			return core.Verdictf("VersionGap", "%s on %s is at %s and Git declares %s", c.component, c.machine, from, to).
				With(remedy.Edit("set kubernetesVersion to a v1.%d release first", minor(from)+1))
		case seen.TalosVersion != "" && !talosrelease.AtLeast(seen.TalosVersion, talosrelease.Oldest):
			return core.Verdictf("UpgradeRefused", "%s runs Talos %s, and Ichor upgrades only from %s on", c.machine, seen.TalosVersion, talosrelease.Oldest).
				With(remedy.Run("talosctl upgrade-k8s"))
		case seen.TalosVersion != "" && talosrelease.CheckKubernetes(seen.TalosVersion, to) != nil:
			return core.Verdictf("VersionGap", "%s runs Talos %s, which does not support Kubernetes %s", c.machine, seen.TalosVersion, to).
				With(remedy.Edit("upgrade Talos first"))
		}
	}
	return cmp.Or(skewObjection(d, queue[0]), kubernetesSnapshotObjection(d.In, queue[0]))
}

func startKubernetes(d *steps.Decision, queue []change) steps.Result {
	if r := prepareKubernetes(d, queue, nil); !r.None() {
		return r
	}
	return advanceWave(d)
}

// prepareKubernetes creates the flights of the next step beside those that are running, or returns why it does not.
func prepareKubernetes(d *steps.Decision, queue []change, running []clusterstate.Flight) steps.Result {
	if v := kubernetesObjection(d, queue); !v.None() {
		return steps.Result{Verdict: v}
	}
	if admit.Postponement(d, admit.Kubernetes) != diag.None {
		admit.NoteWait(d, admit.Request{Step: admit.Kubernetes, Machine: queue[0].machine})
		return steps.Result{}
	}
	u, next := d.Next.Upgrade, queue[0]
	wave := kubeletWave(d, queue, running)
	if len(wave) == 0 {
		return steps.Result{}
	}
	verdict := askKubernetes(d, next)
	step := []change{next}
	for _, c := range companions(d, queue) {
		if !verdict.Admitted() || askKubernetes(d, c).Admitted() { // A step that waits only pulls its images.
			step = append(step, c)
		}
	}
	changes := func(c render.Component) bool {
		return slices.ContainsFunc(step, func(s change) bool { return s.component == c })
	}
	pulled := pullImages(d, queue, len(wave))
	for _, c := range append(xslices.Map(wave[1:], func(m *schema.TalosMachine) change { return stepOf(d, m, next.component) }), step[1:]...) {
		_, one := pull(d, c, 0)
		pulled = worse(pulled, one)
	}
	if Failed(pulled) {
		return failPull(d, pulled.Verdict)
	}
	if !verdict.Admitted() {
		r := waiting(verdict.Message)
		r.NeedsConfig = verdict.Reason == admit.ConfigFirst
		return r
	}
	if !pulled.None() {
		return pulled
	}
	if u.Done == 0 || changes(render.Kubelet) {
		if r := awaitGates(d, next.machine, steps.GateRequest{Purpose: steps.ForComponent}); !r.None() {
			return r
		}
	}
	if r := checkRemovals(d, next); !r.None() {
		return r
	}
	if u.Done == 0 && next.component == render.APIServer {
		if r := snapshot(d, string(clusterstate.StageKubernetes)); !r.None() {
			return r
		}
	}
	if changes(render.ControllerManager) {
		pending := func(other string) bool {
			return slices.ContainsFunc(queue, func(c change) bool { return c.machine == other && c.component == render.ControllerManager })
		}
		if r := awaitHandover(d, next.machine, pending); !r.None() {
			return r
		}
	}
	if changes(render.APIServer) || changes(render.Scheduler) { // Both restart the API server.
		if move := virtualip.Move(d.In, d.Next, d.Wanted, next.machine); move.Act != nil {
			return sending(d.Queued(activity.Upgrade), move.Act)
		}
	}
	for _, m := range wave {
		view := d.In.Seen[m.Metadata.Name].Config
		images := xslices.Map(step, func(c change) core.ImageChange {
			return core.ImageChange{Component: c.component, From: view.Images.Of(c.component), To: view.Targets.Of(c.component)}
		})
		setComponent(d.Next, m.Metadata.Name, new(core.NewStep(d.In, m.Metadata.Name, images)))
	}
	return steps.Result{}
}

// kubeletWave returns the machine of the first step. For a worker's kubelet, it adds the wave.
func kubeletWave(d *steps.Decision, queue []change, running []clusterstate.Flight) []*schema.TalosMachine {
	var machines []*schema.TalosMachine
	for n, c := range queue {
		if n == 0 || c.component == render.Kubelet && c.image != "" {
			machines = append(machines, d.In.Cluster.Machine(c.machine))
		}
	}
	return waves.Next(d, waves.Wave{
		Change: func(m *schema.TalosMachine) canary.Change {
			return canary.ImageChange(render.Kubelet, stepOf(d, m, render.Kubelet).image)
		},
		MayStart: func(m *schema.TalosMachine) bool {
			c := stepOf(d, m, render.Kubelet)
			return askKubernetes(d, c).Admitted() && skewObjection(d, c).None()
		},
		Running: running,
	}, machines)
}

// stepOf returns the step that gives a machine the component's image in Git.
func stepOf(d *steps.Decision, m *schema.TalosMachine, c render.Component) change {
	return change{m.Metadata.Name, c, d.In.Seen[m.Metadata.Name].Config.Targets.Of(c)}
}
