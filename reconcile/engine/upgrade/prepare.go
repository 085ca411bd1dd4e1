package upgrade

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// pullAhead is how many machines of the queue have their images pulled in advance.
const pullAhead = 8

// awaitGates returns the zero Result once the health gates have passed. Config changes go ahead
// only if that takes long.
func awaitGates(d *steps.Decision, name string, request steps.GateRequest) steps.Result {
	switch p := steps.AwaitGates(d, name, cordonOwner, request); {
	case p.Stuck != diag.None:
		return steps.Result{Verdict: core.Verdict{Reason: "GateBlocked", Message: p.Stuck}}
	case p.Wait != diag.None:
		r := waiting(p.Wait)
		r.AtGates = true
		r.Active = !steps.GatesDelayed(d)
		return r
	}
	return steps.Result{}
}

// awaitHandover returns the zero Result once the controller manager of a machine may change.
func awaitHandover(d *steps.Decision, name string, pending func(other string) bool) steps.Result {
	switch p := handover.Await(d, name, pending); {
	case p.Stuck != diag.None:
		return steps.Result{Verdict: core.Verdict{Reason: handover.ReasonUnproved, Message: p.Stuck}}
	case p.Act != nil:
		return sending(d.Queued(activity.Upgrade), p.Act)
	case p.Wait != diag.None:
		return working("waiting: %s", p.Wait)
	}
	return steps.Result{}
}

// unsettled returns a message if the machine would boot with a config other than its active one.
func unsettled(s *clusterstate.State, name string, seen core.Seen) diag.Message {
	if steps.HasStaged(seen) {
		return steps.StagedConfigWait(s, name)
	}
	return diag.None
}

// action returns a call to the observed boot of a machine.
func action(d *steps.Decision, kind core.ActionKind, name string, c render.Component, image string) *core.Action {
	seen, _ := d.In.Observed(name)
	return &core.Action{
		Kind: kind, Owner: clusterstate.OwnerUpgrade, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Component: c, Image: image, Facts: map[string]string{"image": image},
	}
}

// withConfig makes the gate check that the machine's configs have not changed.
func withConfig(a *core.Action, seen core.Seen) *core.Action {
	a.Facts["active"], a.Facts["persistent"] = seen.Config.Active, seen.Config.Persistent
	return a
}

// change is one step of a queue. The image is empty if the machine does not respond.
type change struct {
	machine   string
	component render.Component
	image     string
}

// pullImages waits for the first step's pull and, before the stage has changed anything, for one pull
// of each other image, so that a missing one stops nothing halfway. It pulls ahead only after those,
// because all pulls share the registry and the uplink.
func pullImages(d *steps.Decision, queue []change, wave int) (r steps.Result) {
	var ahead []change
	images, turns := map[string]bool{"": true}, map[string]int{}
	for n, c := range queue {
		required := n == 0 || !images[c.image] && d.Next.Upgrade.Done == 0
		images[c.image] = true
		if turns[c.machine] == 0 {
			turns[c.machine] = len(turns) + 1
		}
		switch {
		case c.image == "":
		case required:
			_, one := pull(d, c, 0)
			r = worse(r, one)
		case turns[c.machine] <= max(pullAhead, 3*wave): // The next wave may be twice as large.
			ahead = append(ahead, c)
		}
	}
	if r.None() {
		for _, c := range ahead {
			pull(d, c, 0)
		}
	}
	return r
}

// worse returns the first failure of two pulls, or else the first that has not finished.
func worse(a, b steps.Result) steps.Result {
	if a.None() || Failed(b) && !Failed(a) {
		return b
	}
	return a
}

// pull returns the stored name and the zero Result once the machine has the image. Each retry is a new
// job, because Talos may have deleted the image meanwhile.
func pull(d *steps.Decision, c change, retry int) (string, steps.Result) {
	job := action(d, core.ActPull, c.machine, c.component, c.image)
	job.Attempt += retry
	return awaitPull(d, job)
}

func awaitPull(d *steps.Decision, job *core.Action) (string, steps.Result) {
	// A pulled image outlasts a config change, but a failure does not, because the change may add a
	// mirror or credentials. Each config therefore has its own job for the retries.
	retry := *job
	retry.Digest += d.In.Seen[job.Machine].Config.Active
	if first := d.In.LastJobResult(*job); !first.Done && (first.Failure != "" || d.In.LastJobResult(retry) != core.JobResult{}) {
		job = &retry
	}
	switch result := d.In.Job(*job); {
	case result.Done:
		return result.Output, steps.Result{}
	case result.Failure != "":
		// The newest commit need not be the one, and the status cannot always tell which is.
		revert := remedy.Revert.As("revert the commit that introduced %s", job.Image)
		return "", steps.Resultf(reasonPullFailed, "%s cannot pull %s: %s", job.Machine, job.Image, talos.WithoutImage(result.Failure, job.Image)).
			With(revert.When("if the version is wrong"), remedy.Do("check the registry"))
	}
	return "", working("pulling %s on %s", job.Image, job.Machine)
}

// snapshot returns the zero Result once a snapshot is stored for the occasion, or if the cluster
// has no active backup.
func snapshot(d *steps.Decision, occasion string) steps.Result {
	u, b := d.Next.Upgrade, steps.ActiveBackup(d.In.Cluster)
	key := fmt.Sprintf("upgrade:%d:%s", u.Since.UnixMilli(), occasion)
	if b == nil || u.Snapshot == key {
		return steps.Result{}
	}
	switch p := steps.AwaitSnapshot(d, core.BackupOrder{Backup: b.Metadata.Name, Digest: key, Occasion: occasion}); {
	case p.Stuck != diag.None:
		repair := remedy.Do("repair the backup, or suspend it")
		if slices.ContainsFunc(slices.Collect(maps.Values(d.In.Seen)), entersUntested) {
			repair = remedy.Do("repair the backup")
		}
		return steps.Result{Verdict: core.Verdictf("SnapshotFailed", "backup %s cannot take the snapshot before the upgrade: %s", b.Metadata.Name, p.Stuck).
			With(repair)}
	case p.Wait != diag.None:
		return working("%s", p.Wait)
	}
	u.Snapshot = key
	u.SnapshotOccasion = occasion
	return steps.Result{}
}
