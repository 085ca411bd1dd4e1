package upgrade

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/waves"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// startTalos starts the upgrade of the first machine and its wave.
func startTalos(d *steps.Decision, queue []*schema.TalosMachine) steps.Result {
	if r := prepareTalos(d, queue, nil); !r.None() {
		return r
	}
	return advanceWave(d)
}

// talosWave describes the workers that are upgraded together with first.
func talosWave(d *steps.Decision, first *schema.TalosMachine, running []clusterstate.Flight) waves.Wave {
	imageOf := func(m *schema.TalosMachine) string { return d.In.Seen[m.Metadata.Name].Config.Installer.Image }
	return waves.Wave{
		Change: func(m *schema.TalosMachine) canary.Change {
			image := canary.ImageChange(render.Talos, imageOf(m))
			if timingOf(d, m.Metadata.Name) == withUpgrade && canary.Proved(d.Next, image) {
				return canary.LessProved(d.Next, canary.ConfigChange(d.In, m), image)
			}
			return image
		},
		MayStart: func(m *schema.TalosMachine) bool {
			_, objection := configToStage(d, m, false)
			return imageOf(m) == imageOf(first) && objection == diag.None && askTalos(d, admit.Talos, m, nil).Admitted()
		},
		Drains: true, Running: running,
	}
}

// prepareTalos creates the flights of the next machines beside those that are running, or returns why
// it does not. An objection to any machine holds them all.
func prepareTalos(d *steps.Decision, queue []*schema.TalosMachine, running []clusterstate.Flight) steps.Result {
	var pulls []change
	for _, m := range queue {
		if seen, _ := d.In.Observed(m.Metadata.Name); core.ImagesCompared(seen) && d.Eligible(m.Metadata.Name) {
			if v := cmp.Or(objection(d, m, seen), bootEntryObjection(d, m.Metadata.Name, seen)); !v.None() && configMayResolve(d, m, seen, v) {
				return failUnlessChanging(d, v, anyChange)
			} else if !v.None() {
				return steps.Result{Verdict: v}
			}
			pulls = append(pulls, change{m.Metadata.Name, render.Talos, seen.Config.Installer.Image})
		}
	}
	if admit.Postponement(d, admit.Talos) != diag.None {
		admit.NoteWait(d, admit.Request{Step: admit.Talos, Machine: queue[0].Metadata.Name})
		return steps.Result{}
	}
	m := queue[0]
	if _, responds := d.In.Observed(m.Metadata.Name); !responds && !core.IsControlPlane(m) {
		next := core.RemoveIfDown(d.In, m.Metadata.Name)
		if core.Trying(d.Next, m.Metadata.Name) {
			next = core.AwaitTry
		}
		return waiting(diag.Newf("%s is unreachable, and is upgraded when it returns", m.Metadata.Name).With(next))
	}
	wave := waves.Next(d, talosWave(d, m, running), queue)
	if len(wave) == 0 {
		return steps.Result{}
	}
	installers, pulled := map[*schema.TalosMachine]string{}, pullImages(d, pulls, len(wave))
	if u := d.Next.Upgrade; pulled.None() && len(pulls) > 0 && pulls[0].machine == m.Metadata.Name {
		for _, m := range wave {
			installer, one := pullForInstall(d, m, fmt.Sprint(u.Since.UnixMilli(), u.Done))
			installers[m], pulled = installer, worse(pulled, one)
		}
	}
	if Failed(pulled) {
		return failPull(d, pulled.Verdict)
	}
	if v := askTalos(d, admit.Talos, m, nil); !v.Admitted() {
		if r := awaitSignedRepair(d, queue); !r.None() {
			return r
		}
		return waiting(v.Message)
	}
	if _, objection := configToStage(d, m, false); cmp.Or(objection, diag.New(liveChangeFirst(d, queue))) != diag.None {
		return waiting(cmp.Or(objection, diag.New(liveChangeFirst(d, queue))))
	}
	if !pulled.None() {
		return pulled
	}
	if r := awaitGates(d, m.Metadata.Name, steps.GateRequest{Signed: signedFirst(d, m.Metadata.Name)}); !r.None() {
		return r
	}
	if r := awaitConfigHandover(d, m); !r.None() {
		return r
	}
	if r := awaitHandover(d, m.Metadata.Name, func(other string) bool { return slices.Contains(queue, d.In.Cluster.Machine(other)) }); !r.None() {
		return r
	}
	if occasion := snapshotOccasion(d, m); occasion != "" {
		if r := snapshot(d, occasion); !r.None() {
			return r
		}
	}
	for _, m := range wave {
		if n := newNode(d, m, installers[m], false); len(wave)+len(running) > 1 {
			n.Evacuation = waves.NewDrain(d, cordonOwner)
		}
	}
	return steps.Result{}
}

func snapshotOccasion(d *steps.Decision, m *schema.TalosMachine) string {
	switch {
	case IsPointOfNoReturn(d.In, m), isLastToUnknownEtcd(d.In, m):
		return "etcd"
	case d.Next.Upgrade.Done == 0:
		return string(clusterstate.StageTalos)
	}
	return ""
}

// signedFirst returns the operation that would take a machine's next reboot. An upgrade waits for a staged config.
func signedFirst(d *steps.Decision, name string) remedy.Remedy {
	if steps.HasStaged(d.In.Seen[name]) && !StagedForInstall(d, name) {
		return core.Reboot(name)
	}
	return core.Upgrade(name)
}
