package upgrade

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxFailures is the number of failed attempts on one machine at which a refused call stops its upgrade.
const maxFailures = 3

// reasonUpgrading is the reason of every result that is not a failure.
const reasonUpgrading = "Upgrading"

// Failed reports whether the upgrade needs an operator's attention.
func Failed(r steps.Result) bool { return !r.None() && r.Reason != reasonUpgrading }

func waiting(why diag.Message) steps.Result {
	return steps.Resultf(reasonUpgrading, "waiting: %s", why)
}

func working(format string, args ...any) steps.Result {
	return steps.Result{Verdict: core.Verdictf(reasonUpgrading, format, args...), Active: true}
}

// sending plans a call, unless the upgrade is queued.
func sending(queued diag.Message, action *core.Action) steps.Result {
	if queued != diag.None {
		return working("waiting: %s", queued)
	}
	r := working("%s", action.Why)
	r.Action = action
	return r
}

// Next advances the upgrades that Git has requested.
func Next(d *steps.Decision) steps.Result {
	r := advanceRequests(d)
	if r.None() || r.Stalled {
		snapshotForEtcdImage(d)
	}
	return r
}

func advanceRequests(d *steps.Decision) steps.Result {
	if d.Next.Upgrade == nil {
		return steps.Result{}
	}
	for _, f := range core.Upgrades(d.Next) {
		if n := f.Node; n != nil && n.Operation != "" {
			if op := core.OperationOf(d.Next, n.Operation); op != nil && op.Phase == clusterstate.OperationRunning {
				return steps.Result{}
			}
			n.Operation = ""
		}
	}
	refill(d)
	r := advanceWave(d)
	if r.None() {
		core.ReleaseLock(d.Next, core.LockUpgrade)
		r = start(d)
	} else {
		recount(d)
	}
	takeLock(d, r)
	if !r.Active {
		core.ReleaseLock(d.Next, core.LockUpgrade)
	}
	reportProgress(d, r)
	return r
}

// takeLock takes the cluster lock for the call of a result.
func takeLock(d *steps.Decision, r steps.Result) {
	if r.Active && r.Action != nil {
		r.Action.Lock = core.LockUpgrade
		d.Next.Lock = cmp.Or(d.Next.Lock, &clusterstate.Lock{Holder: core.LockUpgrade, Reason: diag.New("the upgrade of " + r.Action.Machine), Since: d.In.Timestamp()})
	}
}

// resume continues with one machine, even outside a window.
func resume(d *steps.Decision, f clusterstate.Flight) steps.Result {
	if f.Node != nil {
		return node{Decision: d, NodeUpgrade: f.Node}.advance()
	}
	return advanceComponent(d, f.Component)
}

func setNode(s *clusterstate.State, name string, n *clusterstate.NodeUpgrade) {
	s.EditFlight(name, func(f *clusterstate.Flight) { f.Node = n })
}

func setComponent(s *clusterstate.State, name string, c *clusterstate.ComponentUpgrade) {
	s.EditFlight(name, func(f *clusterstate.Flight) { f.Component = c })
}

// start selects the next machine or wave. Talos goes first, unless it needs the newer Kubernetes.
func start(d *steps.Decision) steps.Result {
	if r := resumeInstalled(d); !r.None() {
		return r
	}
	u, machines := d.Next.Upgrade, talosQueue(d)
	var changes []change
	if u.Kubernetes {
		changes, u.Kubernetes = kubernetesQueue(d)
	}
	tooOld := func(m *schema.TalosMachine) bool {
		seen, _ := d.In.Observed(m.Metadata.Name)
		return core.ImagesCompared(seen) && unsupportedKubernetes(seen.Config.Installer.Version, seen.Config.Images) != ""
	}
	// A worker that is down follows when it recovers. The version skew is checked at every step.
	stalled := !slices.ContainsFunc(machines, func(m *schema.TalosMachine) bool { return !steps.WorkerDown(d, m.Metadata.Name) })
	others := slices.DeleteFunc(slices.Clone(changes), func(c change) bool { return steps.WorkerDown(d, c.machine) })
	switch {
	case len(others) > 0 && (stalled || kubernetesCorrects(d, others)):
		enterStage(u, clusterstate.StageKubernetes, len(changes))
		return startKubernetes(d, others)
	case len(changes) > 0 && (len(machines) == 0 || slices.ContainsFunc(machines, tooOld)):
		enterStage(u, clusterstate.StageKubernetes, len(changes))
		r := startKubernetes(d, changes)
		r.Stalled = len(others) == 0 && stalled && !r.Active
		return r
	case len(machines) > 0:
		enterStage(u, clusterstate.StageTalos, len(machines))
		countOnce(d)
		r := startTalos(d, machines)
		r.Stalled = stalled && !r.Active
		return r
	}
	dropIfFinished(d)
	return steps.Result{}
}

// dropIfFinished ends the upgrade once no request is left. A paused machine keeps its request.
func dropIfFinished(d *steps.Decision) {
	requested := func(m *schema.TalosMachine) bool {
		memory := d.Next.Machines[m.Metadata.Name]
		return memory.Upgrade != nil || awaitsBoot(memory)
	}
	if d.Next.Upgrade.Kubernetes || slices.ContainsFunc(d.In.Cluster.Machines, requested) {
		return
	}
	if !core.IsOperationLock(d.Next.Lock) && !etcdImageRises(d) && len(core.Upgrades(d.Next)) == 0 {
		d.Next.Upgrade = nil
	}
}

// Interrupt stops an upgrade that waits for the machine. It continues if the machine recovers.
func Interrupt(d *steps.Decision, name, why string) {
	f := d.Next.FlightOf(name)
	if f.Node == nil && f.Component == nil {
		return
	}
	_, responds := d.In.Observed(name)
	switch n := (node{Decision: d, NodeUpgrade: f.Node}); {
	case f.Node == nil:
		f.Component.Stopped = cmp.Or(f.Component.Stopped, diag.New(why).With(remedy.Revert, core.RepairMachine))
	case n.phase().stopped():
	case n.phase() == preparing:
		n.end()
	case n.phase() == booting || !responds: // Otherwise its installer may still be running.
		n.stopForRetry(core.Verdict{Reason: "UpgradeStopped", Message: diag.New(why)})
	default:
		return
	}
	if len(matesOf(d.Next, name)) == 0 { // Otherwise their turn releases the lock.
		core.ReleaseLock(d.Next, core.LockUpgrade)
	}
}

func enterStage(u *clusterstate.Upgrade, stage clusterstate.UpgradeStage, left int) {
	if u.Stage != stage {
		u.Stage = stage
		u.Done = 0
	}
	u.Left = left
}

// recount updates what is left during a step, since a commit may have changed the target.
func recount(d *steps.Decision) {
	switch u, wave := d.Next.Upgrade, core.Upgrades(d.Next); {
	case len(wave) == 0:
	case wave[0].Component != nil:
		u.Left = componentsLeft(d)
	case u.Stage == clusterstate.StageTalos:
		left := map[string]bool{}
		for _, m := range talosQueue(d) {
			left[m.Metadata.Name] = true
		}
		for _, f := range wave {
			if f.Node != nil {
				left[f.Node.Machine] = true
			}
		}
		u.Left = len(left)
		countOnce(d)
	}
}

// countOnce keeps a machine that is installed again from counting as both done and left.
func countOnce(d *steps.Decision) {
	u := d.Next.Upgrade
	u.Done = max(0, min(u.Done, len(d.In.Cluster.Machines)-u.Left))
}

// Report puts the result of a machine's turn into its status and the cluster's.
func Report(d *steps.Decision, name string, r steps.Result) {
	reportMachine(d, name, r)
	reportProgress(d, r)
}

func reportMachine(d *steps.Decision, name string, r steps.Result) {
	if f := d.Next.FlightOf(name); !r.None() && (f.Node != nil || f.Component != nil) {
		d.Verdicts[name] = r.Verdict
	}
}

func reportProgress(d *steps.Decision, r steps.Result) {
	u := d.Next.Upgrade
	if r.None() || u == nil {
		return
	}
	if u.Stage != "" && u.Left == 0 { // The last step is being reverted.
		d.Upgrade = core.Verdictf(r.Reason, "%s: %s", u.Stage, r.Message)
		return
	}
	unit := ""
	if u.Stage == clusterstate.StageKubernetes {
		unit = " components"
	}
	d.Upgrade = core.Verdictf(r.Reason, "%s: %d of %d%s upgraded; %s", u.Stage, u.Done, u.Done+u.Left, unit, r.Message)
}
