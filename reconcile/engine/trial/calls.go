package trial

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// enters reports whether a call changes a machine in a way that can harm its pods, or drains it for that.
func enters(d *steps.Decision, a core.Action) bool {
	if a.Kind == core.ActUpdateNode {
		return Evicts(d, a) || MayRepair(d, a.Machine, nodePart)
	}
	return steps.ChangesMachine(d, a)
}

// Evicts reports whether an update of a Node adds a taint that evicts the pods of a machine in service.
func Evicts(d *steps.Decision, update core.Action) bool {
	if d.In.Record(update.Machine).LastReconciled.IsZero() {
		return false
	}
	return slices.ContainsFunc(newEntries(d, update.Machine, update.Set), isEvicting)
}

// Syncs reports whether a job applies the bootstrap manifests.
func Syncs(job core.Action) bool {
	return job.Kind == core.ActSyncManifests && job.Facts["checkOnly"] == ""
}

// SyncEndsRestore reports whether a restore has requested the pending sync, which is then no change.
func SyncEndsRestore(d *steps.Decision) bool {
	restore, sync := d.Next.LastRestore, d.Next.Manifests
	return restore != nil && sync.Pending() && sync.Requested.Sub(restore.At).Abs() < d.In.Timing.Patience
}

// recordCalls adds the decision's changes to the record, which is stored before they are sent.
func recordCalls(d *steps.Decision) {
	calls := xslices.Filter(d.Plan.Actions, func(a core.Action) bool { return enters(d, a) })
	var starting []string
	for _, a := range calls {
		if m := recordOf(d).Machines[a.Machine]; m == nil || m.Phase != clusterstate.MachineChanging {
			starting = append(starting, a.Machine)
		}
	}
	if len(starting) > 0 {
		startMachines(d, recordOf(d), starting)
	}
	for _, a := range calls {
		recordParts(d, recordOf(d), a)
	}
	recordSync(d)
}

// takeBaseline opens or extends the record. ok is false if there is nothing to compare with.
func takeBaseline(d *steps.Decision, t *clusterstate.Trial, machines []string) (scene regression.Scene, ok bool) {
	failing := func(name string) bool { return !core.RunsReady(d.In.Seen[name]) }
	if d.In.Kubernetes == nil && slices.ContainsFunc(machines, failing) {
		return scene, false // No API server is known to answer, and asking would delay the repair.
	}
	switch ask(d, baselineQuery(d, t, machines)) {
	case requested:
		return scene, false
	case unreadable: // Admission has made an exception.
		for _, name := range machines {
			if t.Machines[name] == nil && !failing(name) && !d.Etcd.ReadOnly() {
				core.RaiseCondition(d.In, d.Next.Machines[name], core.WorkloadsUnchecked, diag.New("its workloads were not read before its last change: "+readProblem(d)))
			}
		}
		return scene, false
	}
	scene = sceneOf(d, t)
	if t.Phase == clusterstate.TrialClosed {
		if len(t.Findings) == 0 && !hasWorkloads(scene) {
			return scene, false
		}
		startBaseline(t, scene)
		for _, memory := range d.Next.Machines {
			dropDoubts(memory)
		}
	}
	if t.Phase == clusterstate.TrialWaiting && len(t.Findings) == 0 { // Room that was lost during the wait excuses no further change.
		recordNodes(t, scene)
	}
	countAccepted(t, scene, machines)
	dropReplaced(t, scene)
	extendBaseline(t, scene, machines)
	setPhase(d, t, clusterstate.TrialWorking)
	return scene, true
}

func startMachines(d *steps.Decision, t *clusterstate.Trial, names []string) {
	passed := xslices.Filter(names, func(name string) bool { return Passes(d, name, ConfigPart) || Passes(d, name, TalosPart) })
	scene, read := takeBaseline(d, t, names)
	if t.Phase == clusterstate.TrialClosed {
		return
	}
	setPhase(d, t, clusterstate.TrialWorking)
	if read && t.Commit != d.In.Cluster.Commit {
		countWorking(t, scene)
	}
	recordCommit(d, t)
	retry(t)
	for _, name := range names {
		m := addMachine(t, name)
		m.Phase = clusterstate.MachineChanging
		m.PassedHold = slices.Contains(passed, name)
		if read {
			takeBefore(d, t, name, scene)
			d.Next.Machines[name].Conditions.Drop(core.WorkloadsUnchecked)
		}
	}
}

func addMachine(t *clusterstate.Trial, name string) *clusterstate.TrialMachine {
	if t.Machines == nil {
		t.Machines = map[string]*clusterstate.TrialMachine{}
	}
	if t.Machines[name] == nil {
		t.Machines[name] = &clusterstate.TrialMachine{Phase: clusterstate.MachinePassed}
	}
	return t.Machines[name]
}

// retry gives the failed findings another timeout, because a change may be about to repair them.
func retry(t *clusterstate.Trial) {
	for n, f := range t.Findings {
		if f.Phase == clusterstate.FindingFailed {
			t.Findings[n].Phase = clusterstate.FindingRetrying
		}
	}
}

func recordParts(d *steps.Decision, t *clusterstate.Trial, a core.Action) {
	m := t.Machines[a.Machine]
	if m == nil || d.Next.FlightOf(a.Machine).Rollback != nil {
		return
	}
	parts := partsOf(d, a)
	if len(parts) > 0 && a.Kind != core.ActUpdateNode {
		recordProbe(d, t, a.Machine)
	}
	for _, part := range parts {
		earlier := sentPart(t, a.Machine, part)
		if earlier == nil {
			m.Parts = append(m.Parts, part)
		} else if earlier.To != part.To {
			earlier.To = part.To // Either change may cause a late fault, so a revert must undo both.
			earlier.Lines = addSettings(earlier.Lines, part.Lines)
		}
		if part.Kind == clusterstate.PartConfig {
			m.Edits = addEdits(m.Edits, editsOf(d.In.Seen[a.Machine].Config))
		}
		sentPart(t, a.Machine, part).Commit = d.In.Cluster.Commit
		recordCommit(d, t)
		m.PassedAt = time.Time{}
		m.Commit = d.In.Cluster.Commit
		t.Last = a.Machine
	}
	if a.Kind == core.ActUpdateNode { // No flight gives its evictions the time to show.
		core.RestartQuietPeriod(d.In, a.Machine, d.Next.Machines[a.Machine])
	}
}

// partsOf returns what a call replaces on its machine.
func partsOf(d *steps.Decision, a core.Action) (parts []clusterstate.Part) {
	seen := d.In.Seen[a.Machine]
	config := clusterstate.Part{Kind: clusterstate.PartConfig, From: seen.Config.ActiveSettings, To: seen.Config.WantedSettings}
	config.Lines = boundDigests(settingsOf(seen.Config.Diff))
	switch a.Kind {
	case core.ActTry:
		if !seen.Config.OnlyInstaller {
			parts = append(parts, config)
		}
	case core.ActUpdateNode:
		parts = append(parts, clusterstate.Part{Kind: clusterstate.PartNode, From: shortDigest(ownedMetadata(d.In.Record(a.Machine))), To: shortDigest(a.Set)})
	case core.ActSetImage:
		for component, image := range core.ImagesOf(a) {
			parts = append(parts, clusterstate.Part{Kind: clusterstate.PartKubernetes, Component: string(component), To: image})
		}
	case core.ActInstall, core.ActLegacyUpgrade, core.ActReboot:
		if steps.HasStaged(seen) {
			parts = append(parts, config)
		}
		if a.Image != "" {
			request := cmp.Or(d.Next.Machines[a.Machine].Upgrade, &clusterstate.UpgradeRequest{})
			parts = append(parts, clusterstate.Part{Kind: clusterstate.PartTalos, From: request.From, To: a.Image})
		}
	}
	return parts
}

// recordSync follows the job that applies the manifests. The status of the control planes shows its findings.
func recordSync(d *steps.Decision) {
	if !slices.ContainsFunc(d.In.RequestedJobs(), Syncs) || SyncEndsRestore(d) {
		if t := d.Next.Trial; t != nil && t.Sync == clusterstate.SyncRunning {
			t.Sync = clusterstate.SyncEnded
		}
		return
	}
	t := recordOf(d)
	if t.Sync == clusterstate.SyncRunning {
		return
	}
	takeBaseline(d, t, nil)
	if t.Phase == clusterstate.TrialClosed {
		return
	}
	setPhase(d, t, clusterstate.TrialWorking)
	t.Sync = clusterstate.SyncRunning
	recordCommit(d, t)
	for n := range t.Sent {
		t.Sent[n].AwaitsManifests = false
	}
	retry(t)
	for _, name := range d.Wanted {
		if !setAside(d, name) {
			addMachine(t, name)
			t.Last = name
		}
	}
}
