package trial

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Running pods do not show whether new ones can start. The first machine of a role that gets a change therefore
// starts a probe pod before and after it. It starts another at the end of the trial, because a change to the
// API servers or schedulers may show only once all of them have it.

var probeSubject = workload.Ref{Kind: workload.Check, Name: workload.NewPods}

// AwaitsProbe reports whether a machine is about to test a change, and has yet to show that it can start a pod.
func AwaitsProbe(d *steps.Decision, name string) bool {
	if !testsChange(d, name) || probeWorked(d.Next.Trial, name) {
		return false
	}
	result := d.In.LastJobResult(probeBefore(d, name))
	return !result.Done && result.Failure == ""
}

// StartProbe requests the probe that a machine awaits.
func StartProbe(d *steps.Decision, name string) {
	if mayProbe(d, name) {
		d.In.Job(probeBefore(d, name))
	}
}

// Probing returns the machine for which this decision has called StartProbe, or "".
func Probing(d *steps.Decision) string {
	for _, job := range d.In.RequestedJobs() {
		if job.Kind == core.ActProbePod && job.Digest == probeBefore(d, job.Machine).Digest {
			return job.Machine
		}
	}
	return ""
}

// ProbeFails reports whether a probe pod has failed after a change. t may be nil.
func ProbeFails(t *clusterstate.Trial) bool {
	return t != nil && slices.ContainsFunc(t.Findings, func(f clusterstate.Finding) bool { return subjectOf(f) == probeSubject && !f.Starting })
}

// forgetRunningProbes drops the findings of probes without a result, so that a failure holds the commit which
// it follows. The next comparison requests those probes again.
func forgetRunningProbes(t *clusterstate.Trial) {
	keepFindings(t, func(f clusterstate.Finding) bool { return subjectOf(f) != probeSubject || !f.Starting })
}

// testsChange reports whether a machine would be the first to be probed with what it lacks.
func testsChange(d *steps.Decision, name string) bool {
	if settings(d).Ignores(workload.NewPods) || !runsPods(d, name) {
		return false
	}
	t := d.Next.Trial
	if t == nil || t.Phase == clusterstate.TrialClosed {
		return anyPodWorks(d) // Otherwise the change opens no trial.
	}
	return !slices.Contains(t.Probed, pendingChangeOf(d, name))
}

func anyPodWorks(d *steps.Decision) bool {
	for ref, owner := range d.In.Workloads.View.Owners {
		if owner.Ready > 0 && !settings(d).Ignores(ref.Name) {
			return true
		}
	}
	return false
}

// pendingChangeOf identifies what a machine lacks. Machines of one role that get the same change share the value.
func pendingChangeOf(d *steps.Decision, name string) string {
	m := d.In.Cluster.Machine(name)
	view := d.In.Seen[name].Config
	var config canary.Change
	if lacks(d, m, ConfigPart) {
		config = canary.ConfigChange(d.In, m)
	}
	var image string
	if lacks(d, m, TalosPart) {
		image = view.Installer.Image
	}
	return shortDigest(m.Spec.Role, config, image, view.Targets.Kubelet)
}

func probeWorked(t *clusterstate.Trial, name string) bool {
	return HasReached(t, name) && t.Machines[name].Probe != nil
}

// mayProbe is false while Ichor must change nothing.
func mayProbe(d *steps.Decision, name string) bool {
	_, paused := core.Paused(d.In.Cluster.Object.Metadata)
	return !paused && !d.In.Observes() && !setAside(d, name)
}

// probeJob returns a probe whose result counts only for one boot, and for the moment that a digest identifies.
func probeJob(d *steps.Decision, name, moment string) core.Action {
	node, _ := core.NodeOf(d.In, name)
	return core.Action{Kind: core.ActProbePod, Machine: name, Boot: d.In.Seen[name].BootID, Node: node.Name, Digest: moment, Attempt: 1}
}

func probeBefore(d *steps.Decision, name string) core.Action {
	return probeJob(d, name, d.In.Seen[name].Config.Active)
}

// recordProbe notes the result of the probe that preceded a call. An exception may have admitted the call without one.
func recordProbe(d *steps.Decision, t *clusterstate.Trial, name string) {
	if !testsChange(d, name) {
		return
	}
	result := d.In.LastJobResult(probeBefore(d, name))
	switch {
	case probeWorked(t, name): // That baseline stays, so that the change's own damage excuses nothing.
	case result.Failure != "":
		noteUntested(d, name, "a probe pod did not start before the change: "+result.Failure)
	case result.Output != "":
		noteUntested(d, name, result.Output)
		return // The next machine may have room.
	case result.Done:
		t.Machines[name].Probe = &clusterstate.PodProbe{}
	default:
		return
	}
	t.Probed = append(t.Probed, pendingChangeOf(d, name))
}

func noteUntested(d *steps.Decision, name, why string) {
	core.RaiseCondition(d.In, d.Next.Machines[name], core.NewPodsUntested, diag.Newf("new pods were not tested on %s: %s", name, why))
}

// checkProbes requests the probes that are due, and returns a finding for each that has not passed. others are the
// other findings of this comparison.
func checkProbes(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene, others []clusterstate.Finding) (found []clusterstate.Finding) {
	if settings(d).Ignores(workload.NewPods) {
		return nil
	}
	names := slices.Sorted(maps.Keys(t.Machines))
	cluster := shortDigest(partsDigest(t, names...), t.Sync)
	for _, name := range names {
		node, _ := core.NodeOf(d.In, name)
		if t.Machines[name].Probe == nil || scene.Places[node.Name].Standing != regression.Changed {
			continue
		}
		passed := clusterstate.PodProbe{Machine: partsDigest(t, name), Cluster: cluster}
		earlier := xslices.Find(t.Findings, func(f clusterstate.Finding) bool { return keyOf(f) == findingKey{probeSubject, name} })
		if earlier == nil && !probeIsDue(d, t, name, passed, others) {
			continue
		}
		if earlier == nil && !mayProbe(d, name) && skipProbe(d, t, name) {
			continue
		}
		job := probeJob(d, name, momentOf(d, passed, earlier))
		result := d.In.LastJobResult(job)
		skipped := result.Output != ""
		if !result.Done || skipped && probeHasFailed(earlier) {
			found = append(found, awaitProbe(d, job, result, earlier))
			continue
		}
		d.Next.Machines[name].Conditions.Drop(core.NewPodsUntested)
		if skipped {
			noteUntested(d, name, result.Output)
		}
		if skipped && t.Machines[name].Probe.Machine != passed.Machine {
			t.Probed = nil // The next machine tests the change instead.
		}
		t.Machines[name].Probe = &passed
	}
	return found
}

func probeHasFailed(probe *clusterstate.Finding) bool { return probe != nil && !probe.Starting }

// momentOf identifies a probe. After a failure it changes from time to time, because a skipped probe is not repeated.
func momentOf(d *steps.Decision, passed clusterstate.PodProbe, earlier *clusterstate.Finding) string {
	if !probeHasFailed(earlier) {
		return passed.Cluster
	}
	round := Age(d, earlier.Since) / core.PollInterval(d.In.Timing)
	if round == 0 {
		return passed.Cluster
	}
	return shortDigest(passed.Cluster, int(round))
}

// skipProbe gives up a probe that a pause or observe mode prevents, unless the change would then pass untested.
func skipProbe(d *steps.Decision, t *clusterstate.Trial, name string) (skipped bool) {
	if t.Machines[name].Probe.Machine == partsDigest(t, name) {
		return true // Only the last probe of the trial is missing.
	}
	if !setAside(d, name) {
		return false
	}
	noteUntested(d, name, "Ichor starts no pod on a paused machine")
	t.Machines[name].Probe = nil
	t.Probed = nil // The next machine tests the change instead.
	return true
}

// partsDigest identifies what some machines were sent.
func partsDigest(t *clusterstate.Trial, names ...string) string {
	var sent []string
	for _, name := range names {
		for _, part := range t.Machines[name].Parts {
			sent = append(sent, name, part.To, part.Commit)
		}
	}
	return shortDigest(sent)
}

// probeIsDue reports whether a machine lacks the probe after its own change, or the one at the end of the trial.
func probeIsDue(d *steps.Decision, t *clusterstate.Trial, name string, now clusterstate.PodProbe, others []clusterstate.Finding) bool {
	last := *t.Machines[name].Probe
	if last.Machine != now.Machine {
		return !probeMayHideHarm(d, t, name, others)
	}
	return last.Cluster != now.Cluster && allSent(d, t)
}

// allSent reports whether nothing is left of the change but its settling time.
func allSent(d *steps.Decision, t *clusterstate.Trial) bool {
	return !unfinished(d) && t.Sync != clusterstate.SyncRunning && !d.Next.Manifests.Pending()
}

// probeMayHideHarm reports whether a probe must wait, because its start can reset a changed kernel setting. The
// bridge CNI plugin does that to net.ipv4.ip_forward. It waits only while it delays no other machine.
func probeMayHideHarm(d *steps.Decision, t *clusterstate.Trial, name string, others []clusterstate.Finding) bool {
	if len(changedKernelSettings(d, t, name)) == 0 {
		return false
	}
	if slices.ContainsFunc(others, func(f clusterstate.Finding) bool { return f.Machine == name && willHold(t, f) }) {
		return true
	}
	settling := t.Phase == clusterstate.TrialWatching && settlingOf(d, t).Running()
	return allSent(d, t) && (settling || t.Phase == clusterstate.TrialWorking)
}

// willHold reports whether a finding of this comparison is new, or held the change in the last one.
func willHold(t *clusterstate.Trial, f clusterstate.Finding) bool {
	same := func(earlier clusterstate.Finding) bool { return keyOf(earlier) == keyOf(f) }
	return !slices.ContainsFunc(t.Findings, same) || slices.ContainsFunc(Holding(t), same)
}

// awaitProbe requests a probe that has not passed, and returns its finding. earlier may be nil.
func awaitProbe(d *steps.Decision, job core.Action, result core.JobResult, earlier *clusterstate.Finding) clusterstate.Finding {
	f := clusterstate.Finding{Machine: job.Machine, Kind: probeSubject.Kind, Name: probeSubject.Name, Symptom: clusterstate.SymptomFails}
	switch {
	case result.Failure != "":
		f.Message = diag.Newf("a new pod does not start on %s: %s", job.Machine, result.Failure)
	case probeHasFailed(earlier):
		f.Message = earlier.Message // The failure lasts until a probe passes.
	default:
		f.Message = diag.New("a probe pod has yet to start on " + job.Machine)
		f.Symptom = clusterstate.SymptomNotStarted
		f.Starting = true
	}
	f.Unobserved = !mayProbe(d, job.Machine)
	if !f.Unobserved {
		d.In.Job(job)
	}
	return f
}
