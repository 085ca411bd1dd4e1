package trial

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// Holding returns the findings that keep a change from further machines, the reported ones first. t may be nil.
func Holding(t *clusterstate.Trial) []clusterstate.Finding {
	if t == nil {
		return nil
	}
	var reported, open []clusterstate.Finding
	for _, f := range t.Findings {
		switch {
		case reverted(f), f.Phase == clusterstate.FindingNoticed:
		case f.Phase.Reported():
			reported = append(reported, f)
		default:
			open = append(open, f)
		}
	}
	return append(reported, open...)
}

// reverted reports whether Git has reverted everything that a finding's machine had been sent.
func reverted(f clusterstate.Finding) bool {
	if len(f.Parts) == 0 {
		return false // It followed a manifest sync alone.
	}
	return !slices.ContainsFunc(f.Parts, func(p clusterstate.Part) bool { return p.Revert == clusterstate.NotReverted })
}

// Age returns the time since one of the record's moments.
func Age(d *steps.Decision, since time.Time) time.Duration {
	return d.In.Elapsed(since)
}

func settings(d *steps.Decision) *schema.WorkloadsSpec {
	return d.In.Cluster.Object.Spec.Rollout.Workloads
}

// Checks reports whether changes are checked at all. A new cluster has no workloads, and a forecast cannot read them.
func Checks(d *steps.Decision) bool {
	bootstrapped := d.Next.Bootstrap != nil && !d.Next.Bootstrap.Done.IsZero()
	return bootstrapped && d.In.Workloads.Readable && settings(d).On()
}

// Passes reports whether there is a hold, and a machine may take a part in spite of it.
func Passes(d *steps.Decision, name string, part clusterstate.Part) bool {
	t := d.Next.Trial
	if t == nil {
		return false
	}
	m := t.Machines[name]
	passed := m != nil && m.Phase == clusterstate.MachineChanging && m.PassedHold
	if passed && steps.BeingChanged(d.Next, name) {
		return true // Its own drain hides the failures that have let it pass.
	}
	holds := Holding(t)
	if t.Unread != nil {
		if m == nil {
			return false // Nothing could check a machine that has no baseline.
		}
		holds = append(holds, clusterstate.Finding{Commit: t.Unread.Commit, Parts: m.Parts})
	}
	accepted := t.Unread == nil && AcceptsHold(d.In, t)
	versionHeld := slices.ContainsFunc(holds, func(f clusterstate.Finding) bool { return slices.ContainsFunc(f.Parts, isVersion) })
	for _, f := range holds {
		facts := factsOfHold(d, t, f, name, part)
		facts.accepted = accepted
		facts.versionHeld = versionHeld
		if !admits(facts) {
			return false
		}
	}
	return len(holds) > 0
}

// holdFacts decide whether one finding lets one machine take one part.
type holdFacts struct {
	// returns is set if the part is the config that the machine had before the change.
	returns bool
	// accepted is set if Git accepts the hold, which ends once the latest change has settled.
	accepted bool
	// newVersion is set if the part is another Talos or Kubernetes release that no repair needs.
	newVersion bool
	// versionHeld is set if any held change has a version.
	versionHeld bool
	// waits is set if the part would bring the held commit, or one of its settings, to the machine.
	waits bool
	// kubernetes is set for a Kubernetes component.
	kubernetes bool
	// podsFail is set if workloads have been worse on the machine for the timeout.
	podsFail bool
	// failsWithChange is set if the finding is on another machine, which already has the held change.
	failsWithChange bool
}

// admits is the rule of a hold. Whatever it refuses, a user can let through with workloads.accept.
func admits(f holdFacts) bool {
	if f.returns {
		return true
	}
	if f.accepted {
		return false // Another change would start the settling time again.
	}
	if f.newVersion && !f.versionHeld {
		return false // A version is not taken back, and the hold is about something else.
	}
	if !f.waits {
		return true
	}
	if f.kubernetes {
		return false // A component serves the whole cluster, whatever fails on its own machine.
	}
	// The held change may be the repair of this machine, unless pods fail with it too.
	return f.podsFail && !f.failsWithChange
}

func factsOfHold(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding, name string, part clusterstate.Part) holdFacts {
	held := commitHeldBy(t, f)
	facts := holdFacts{
		returns:    part.Kind == clusterstate.PartConfig && Reverts(d, name),
		newVersion: changesRelease(d, name, part) && !carriesRepair(d, name, part),
		waits:      held == d.In.Cluster.Commit || awaits(t, held, name, part) || repeatsHeldEdit(d, f, name, part),
		kubernetes: part.Kind == clusterstate.PartKubernetes,
		podsFail:   PodsFail(t, name),
	}
	other := d.In.Cluster.Machine(f.Machine)
	if other != nil && f.Machine != name && f.Symptom != clusterstate.SymptomElsewhere {
		facts.failsWithChange = !awaits(t, held, f.Machine, part) || !lacks(d, other, part)
	}
	return facts
}

// repeatsHeldEdit reports whether a part would give a setting the value that another machine has failed with. A later
// commit can do that by giving the machine the same patch.
func repeatsHeldEdit(d *steps.Decision, f clusterstate.Finding, name string, part clusterstate.Part) bool {
	if part.Kind != clusterstate.PartConfig && part.Kind != clusterstate.PartTalos { // An image boots with the config in Git.
		return false
	}
	return core.ContainsAny(valuesOf(editsOf(d.In.Seen[name].Config)), valuesOf(f.Edits))
}

// changesRelease is false for an image that only has other extensions.
func changesRelease(d *steps.Decision, name string, part clusterstate.Part) bool {
	seen := d.In.Seen[name]
	if part.Kind == clusterstate.PartTalos {
		return seen.Config.Installer.Version != seen.TalosVersion
	}
	return part.Kind == clusterstate.PartKubernetes
}

// carriesRepair reports whether a machine that was changed, or whose pods fail, may take a config that boots only
// with this part. A revert is such a config if a new image and its settings were merged before it.
func carriesRepair(d *steps.Decision, name string, part clusterstate.Part) bool {
	t := d.Next.Trial
	changed := sentPart(t, name, ConfigPart) != nil
	if part.Kind != clusterstate.PartTalos || !changed && !PodsFail(t, name) {
		return false
	}
	return core.ChangesContents(d.Next.Machines[name], d.In.Seen[name]) && MayRepair(d, name, ConfigPart)
}

// PodsFail reports whether something has stayed worse on a machine for the timeout, whatever the cause. t may be nil.
func PodsFail(t *clusterstate.Trial, name string) bool {
	return slices.ContainsFunc(Holding(t), func(f clusterstate.Finding) bool { return f.Phase.Reported() && core.SeenOn(f, name) })
}

// MayRepair reports whether a machine responds, lacks a part and may take it during a hold.
func MayRepair(d *steps.Decision, name string, part clusterstate.Part) bool {
	if d.Next.Trial == nil || !d.Eligible(name) {
		return false
	}
	return lacks(d, d.In.Cluster.Machine(name), part) && Passes(d, name, part)
}

// awaitsRepair reports whether a machine may take anything but a Kubernetes component during a hold.
func awaitsRepair(d *steps.Decision, name string) bool {
	return MayRepair(d, name, ConfigPart) || MayRepair(d, name, nodePart) || MayRepair(d, name, TalosPart)
}

// KubernetesMayRepair reports whether the next step of a Kubernetes upgrade passes a hold.
func KubernetesMayRepair(d *steps.Decision) bool {
	for _, part := range kubernetesParts() {
		if anyLacks(d, part) {
			return slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool { return MayRepair(d, m.Metadata.Name, part) })
		}
	}
	return false
}

// repairPending reports whether Git has something that passes the hold and has yet to be sent.
func repairPending(d *steps.Decision) bool {
	if d.Next.Manifests.Pending() && Passes(d, wholeCluster, manifestsPart) {
		return true
	}
	for _, m := range d.In.Cluster.Machines {
		if awaitsRepair(d, m.Metadata.Name) {
			return true
		}
	}
	return KubernetesMayRepair(d)
}

// PreviewHold returns a function that reports whether the stored findings hold a call until the workloads recover.
func PreviewHold(in core.Input) func(core.Action) bool {
	in.Workloads.Readable = true // A forecast would assume the recovery.
	d := steps.NewDecision(&in)
	Follow(d)
	if AcceptsHold(d.In, d.Next.Trial) {
		d.Next.Trial = nil
	}
	return func(a core.Action) bool {
		if len(Holding(d.Next.Trial)) == 0 || core.NeedsRepair(d.In, d.Next, a.Machine) {
			return false
		}
		switch a.Kind {
		case core.ActTry, core.ActStage:
			return !Passes(d, a.Machine, ConfigPart)
		case core.ActReboot:
			return a.Digest != "" && !Passes(d, a.Machine, ConfigPart)
		case core.ActInstall, core.ActLegacyUpgrade:
			return !Passes(d, a.Machine, TalosPart)
		case core.ActSetImage:
			return a.Component != render.Talos && !Passes(d, a.Machine, clusterstate.Part{Kind: clusterstate.PartKubernetes, Component: string(a.Component)})
		}
		return Syncs(a) && !Passes(d, wholeCluster, manifestsPart)
	}
}
