package trial

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Follow brings the record up to date with Git. It runs before any work, and reads no workloads.
func Follow(d *steps.Decision) {
	if d.In.Workloads.Readable { // A forecast keeps the choice.
		chooseFirstWorker(d)
	}
	forgetAcceptedLosses(d)
	if !settings(d).On() {
		d.Next.Trial = nil
	}
	t := d.Next.Trial
	if t == nil {
		return
	}
	if t.Stranding != nil && t.Stranding.Commit != d.In.Cluster.Commit {
		t.Stranding = nil
	}
	dropExcused(d, t)
	crossOff(d, t)
	for n := range t.Findings {
		followReverts(d, &t.Findings[n])
	}
	if !d.In.Workloads.Readable {
		assumeRecovery(d, t)
	}
}

// assumeRecovery is the check of a forecast. It keeps only what orders the machines of a correction.
func assumeRecovery(d *steps.Decision, t *clusterstate.Trial) {
	t.Stranding = nil
	keepFindings(t, func(f clusterstate.Finding) bool {
		for _, name := range append([]string{f.Machine}, f.On...) {
			if core.SeenOn(f, name) && lacksAny(d, name, machineParts) {
				return true
			}
		}
		return false
	})
	if len(t.Findings) == 0 {
		d.Next.Trial = nil
	}
}

// Track records the decision's calls, advances the phases and reports the findings.
func Track(d *steps.Decision) {
	if Checks(d) {
		if needsComparison(d) {
			Compare(d)
		}
		recordCalls(d)
		restartTimeouts(d)
		t := d.Next.Trial
		if AcceptsHold(d.In, t) && allLossesKnown(d, t) {
			acceptLosses(d, t)
		} else if t != nil {
			advance(d, t)
		}
	}
	if t := d.Next.Trial; t != nil {
		forgetCommits(t)
		dropEmptyMaps(t)
	}
	report(d)
	reportSyncHealth(d)
}

// needsComparison reports whether the workloads must be read although no machine has asked for admission.
func needsComparison(d *steps.Decision) bool {
	t := d.Next.Trial
	if t == nil {
		return false
	}
	endChanges(d, t)
	if hasObjection(t) || len(inPhase(t, clusterstate.MachineChecking)) > 0 {
		return true
	}
	switch t.Phase {
	case clusterstate.TrialWaiting:
		return !unfinished(d)
	case clusterstate.TrialWorking:
		// A pod that failed in the baseline may recover and fail again before its machine is compared.
		partlyReady := slices.ContainsFunc(t.Baseline, func(b clusterstate.OwnerBaseline) bool { return b.Ready > 0 && b.Failing > 0 })
		return partlyReady && d.In.Kubernetes != nil
	}
	return t.Phase == clusterstate.TrialWatching
}

func advance(d *steps.Decision, t *clusterstate.Trial) {
	facts := trialFacts{
		disrupting: disrupting(d, t),
		settled:    !settlingOf(d, t).Running(),
		noWorse:    noWorse(d, t),
		unfinished: unfinished(d),
	}
	wasOpen := t.Phase != clusterstate.TrialClosed
	setPhase(d, t, nextTrialPhase(t.Phase, facts))
	if t.Phase != clusterstate.TrialClosed {
		return
	}
	if wasOpen {
		noteExcused(d, t)
	}
	keepOnlyReverted(t)
	if !facts.unfinished && !d.Next.Manifests.Pending() {
		t.Unread = nil // Nothing waits for a baseline.
	}
	if !hasObjection(t) {
		d.Next.Trial = nil
	}
}

// hasObjection reports whether the record has anything that only another comparison can end.
func hasObjection(t *clusterstate.Trial) bool {
	return len(t.Findings) > 0 || t.Unread != nil || t.Stranding != nil
}

func setPhase(d *steps.Decision, t *clusterstate.Trial, phase clusterstate.TrialPhase) {
	if t.Phase != phase {
		t.Phase = phase
		t.Since = d.In.Timestamp()
	}
}

func settlingTime(d *steps.Decision) time.Duration { return SettlingTime(settings(d), d.In.Timing) }

func disrupting(d *steps.Decision, t *clusterstate.Trial) bool {
	if d.Next.Lock != nil || t.Sync == clusterstate.SyncRunning {
		return true
	}
	if core.ShuttingDown(d.Next) != nil { // It releases the lock while the machines are off.
		return true
	}
	return slices.ContainsFunc(d.Plan.Actions, func(a core.Action) bool { return enters(d, a) })
}

func noWorse(d *steps.Decision, t *clusterstate.Trial) bool {
	if !Compared(d) || t.Unread != nil {
		return false
	}
	waitedEnough := waitedForFlaps(d, t)
	for _, f := range t.Findings {
		if f.Phase == clusterstate.FindingNoticed && waitedEnough {
			continue
		}
		if f.Phase != clusterstate.FindingOutlasted {
			return false
		}
	}
	return true
}

// waitedForFlaps reports whether recent failures no longer delay the check. In a large cluster, some pod may
// always have just failed.
func waitedForFlaps(d *steps.Decision, t *clusterstate.Trial) bool {
	return Age(d, t.Since) >= settlingTime(d)+settings(d).Limit()
}

// unfinished reports whether a machine is being changed, has yet to get a change, or is down. That holds in
// observe mode too: a later baseline would take the harm that the change has done meanwhile for granted.
func unfinished(d *steps.Decision) bool {
	if len(inPhase(d.Next.Trial, clusterstate.MachineChanging)) > 0 {
		return true
	}
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if isDown(d, name) || lacksAny(d, name, machineParts) {
			return true
		}
	}
	return false
}

// isDown reports whether a machine that the cluster should have cannot be changed now.
func isDown(d *steps.Decision, name string) bool {
	return d.Next.Machines[name].Managed && !setAside(d, name) && !d.Eligible(name)
}

// keepOnlyReverted reduces a closed record to what shows whether its reverted findings have recovered.
func keepOnlyReverted(t *clusterstate.Trial) {
	keepFindings(t, func(f clusterstate.Finding) bool { return f.Phase.Reported() })
	worse := worseIn(t.Findings)
	t.Baseline = xslices.Filter(t.Baseline, func(b clusterstate.OwnerBaseline) bool { return worse[regression.RefOf(b)] })
	for name, m := range t.Machines {
		m.Before = xslices.Filter(m.Before, func(w clusterstate.Workload) bool { return worse[refOf(w)] })
		if len(findingsOf(t, name)) == 0 {
			delete(t.Machines, name)
		}
	}
	t.Sync = clusterstate.SyncNone
	t.Pulled = nil
	t.Probed = nil
}

// dropEmptyMaps makes the record equal to its decoded form, so that an idle pass writes nothing.
func dropEmptyMaps(t *clusterstate.Trial) {
	if len(t.Machines) == 0 {
		t.Machines = nil
	}
}

// inPhase returns the sorted machines that are in a phase.
func inPhase(t *clusterstate.Trial, phase clusterstate.MachinePhase) (names []string) {
	for name, m := range t.Machines {
		if m.Phase == phase {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func findingsOf(t *clusterstate.Trial, name string) []clusterstate.Finding {
	return xslices.Filter(t.Findings, func(f clusterstate.Finding) bool { return f.Machine == name })
}

func keepFindings(t *clusterstate.Trial, keep func(clusterstate.Finding) bool) {
	t.Findings = xslices.Filter(t.Findings, keep)
}

func subjectOf(f clusterstate.Finding) workload.Ref { return workload.Ref{Kind: f.Kind, Name: f.Name} }

func refOf(w clusterstate.Workload) workload.Ref { return workload.Ref{Kind: w.Kind, Name: w.Name} }

func worseIn(findings []clusterstate.Finding) map[workload.Ref]bool {
	worse := map[workload.Ref]bool{}
	for _, f := range findings {
		worse[subjectOf(f)] = true
	}
	return worse
}
