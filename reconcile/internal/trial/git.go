package trial

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/machineconfig/noderestriction"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// machineParts are the kinds of parts that Git declares for each machine.
var machineParts = []statefile.PartKind{statefile.PartConfig, statefile.PartTalos, statefile.PartKubernetes, statefile.PartNode}

// declared identifies what Git declares for a part of a machine.
func declared(d *steps.Decision, m *schema.TalosMachine, kind statefile.PartKind) (digest string, known bool) {
	view := d.In.Seen[m.Metadata.Name].Config
	if core.FlightOf(d.Next, m.Metadata.Name).Rollback != nil {
		return "", false // The decision sees an earlier commit for this machine.
	}
	switch kind {
	case statefile.PartConfig:
		return view.WantedSettings, view.WantedSettings != ""
	case statefile.PartTalos:
		return view.Installer.Image, view.Wanted != ""
	case statefile.PartKubernetes:
		return shortDigest(xslices.Map(core.KubernetesComponents, view.Targets.Of)), view.Wanted != ""
	}
	return shortDigest(noderestriction.Forbidden(&m.Spec)), true
}

// lacks reports whether Ichor has yet to give a machine, which must respond, a part that Git declares.
func lacks(d *steps.Decision, m *schema.TalosMachine, kind statefile.PartKind) bool {
	view := d.In.Seen[m.Metadata.Name].Config
	memory := d.Next.Machines[m.Metadata.Name]
	switch kind {
	case statefile.PartConfig:
		return view.Wanted != "" && view.Wanted != view.Active
	case statefile.PartTalos:
		return memory.Upgrade != nil
	case statefile.PartKubernetes:
		requested := d.Next.Upgrade != nil && d.Next.Upgrade.Kubernetes
		return requested && slices.ContainsFunc(core.KubernetesComponents, func(c talos.Component) bool {
			return older(talos.ReleaseOf(view.Images.Of(c)), talos.ReleaseOf(view.Targets.Of(c)))
		})
	}
	want := noderestriction.Forbidden(&m.Spec)
	if memory.Node == nil {
		return len(want) > 0
	}
	return !memory.Node.InSync || !slices.Equal(memory.Node.Owned, want)
}

// older is false if either version is not known.
func older(version, than string) bool {
	return version != "" && than != "" && semver.Compare(version, than) < 0
}

// followReverts records which parts of a finding Git has reverted.
func followReverts(d *steps.Decision, f *statefile.Finding) {
	m := d.In.Cluster.Machine(f.Machine)
	for n, part := range f.Parts {
		switch {
		case part.Kind == statefile.PartConfig, part.Kind == statefile.PartNode:
			f.Parts[n].Revert = settingsRevert(d, m, part)
		case versionReverted(d, m, part):
			f.Parts[n].Revert = statefile.RevertDeclared
		default:
			f.Parts[n].Revert = statefile.NotReverted
		}
	}
}

// versionReverted reports whether Git declares an older version, or the previous image. The machine need not respond.
func versionReverted(d *steps.Decision, m *schema.TalosMachine, p statefile.Part) bool {
	spec := d.In.Cluster.Object.Spec
	view := d.In.Seen[m.Metadata.Name].Config
	if p.Kind == statefile.PartKubernetes {
		version := cmp.Or(talos.ReleaseOf(view.Targets.Of(talos.Component(p.Component))), spec.KubernetesVersion)
		return older(version, talos.ReleaseOf(p.To))
	}
	image := cmp.Or(view.Installer.Image, spec.Target(m.Spec).Image)
	restored := image == p.From && image != p.To
	return restored || older(talos.ReleaseOf(image), talos.ReleaseOf(p.To))
}

// settingsRevert returns the next phase of the revert of a config or of taints. The machine need not respond.
func settingsRevert(d *steps.Decision, m *schema.TalosMachine, p statefile.Part) statefile.RevertPhase {
	digest, known := declared(d, m, p.Kind)
	whole := cmp.Or(d.In.Seen[m.Metadata.Name].Config.Wanted, digest) // A converted record has the digests of whole configs.
	switch {
	case !known:
		return p.Revert
	case p.To == digest, p.To == whole:
		return statefile.NotReverted
	case p.Revert == statefile.RevertDone:
		return statefile.RevertDone
	case p.From != digest && p.From != whole:
		return statefile.NotReverted
	case lacks(d, m, p.Kind):
		return statefile.RevertDeclared
	}
	return statefile.RevertDone
}

// followCorrections finds the parts of each suspect that Git has changed.
func followCorrections(d *steps.Decision, t *statefile.Trial) {
	for name, suspect := range t.Suspects {
		m := d.In.Cluster.Machine(name)
		if !d.Eligible(name) {
			if !steps.BeingChanged(d.Next, name) {
				suspect.Corrections = nil // None can reach it.
			}
			continue
		}
		suspect.Corrections = nil
		for _, kind := range machineParts {
			digest, known := declared(d, m, kind)
			if !known {
				continue
			}
			if was, recorded := suspect.Declared[kind]; !recorded || !lacks(d, m, kind) {
				declare(suspect, kind, digest)
			} else if was != digest && !spreadsAnyFinding(t, name, kind) {
				suspect.Corrections = append(suspect.Corrections, kind)
			}
		}
	}
}

func declare(suspect *statefile.Suspect, kind statefile.PartKind, digest string) {
	if suspect.Declared == nil {
		suspect.Declared = map[statefile.PartKind]string{}
	}
	suspect.Declared[kind] = digest
}

// followSuspects keeps what Git declared for the machines that have not passed, and for those on which
// pods fail. If a failure points at no one machine, all that have the change are suspects.
func followSuspects(d *steps.Decision, t *statefile.Trial) {
	suspected := map[string]bool{}
	anyMachine := false
	for _, f := range t.Findings {
		for _, name := range f.On {
			suspected[name] = true
		}
		if f.Symptom == statefile.SymptomElsewhere || t.Sync != statefile.SyncNone {
			anyMachine = true
		}
	}
	// The control planes answer for an unreadable API, and for a sync, whose damage is compared only when it ends.
	syncing := t.Sync != statefile.SyncNone && t.Phase == statefile.TrialWorking
	controlPlanes := syncing || t.Unread != nil
	for name, m := range t.Machines {
		switch m.Phase {
		case statefile.MachineAccepted:
		case statefile.MachinePassed:
			if anyMachine || controlPlanes && slices.Contains(d.Wanted, name) {
				hasLatest := m.Commit == t.Commit || !lacks(d, d.In.Cluster.Machine(name), statefile.PartConfig)
				suspected[name] = t.Suspects[name] != nil || hasLatest
			}
		default:
			suspected[name] = true
		}
	}
	suspects := map[string]*statefile.Suspect{}
	for name := range suspected {
		if !suspected[name] || setAside(d, name) {
			continue
		}
		suspects[name] = t.Suspects[name]
		if suspects[name] == nil {
			suspects[name] = newSuspect(d, t, d.In.Cluster.Machine(name))
		}
	}
	t.Suspects = suspects
}

func newSuspect(d *steps.Decision, t *statefile.Trial, m *schema.TalosMachine) *statefile.Suspect {
	suspect := &statefile.Suspect{}
	for _, kind := range machineParts {
		digest, known := declared(d, m, kind)
		if !known {
			continue
		}
		// A user may see the damage, and correct it, before a comparison does.
		if sent := outdatedPart(d, t, m.Metadata.Name, kind); sent != nil {
			digest = sent.To
		}
		declare(suspect, kind, digest)
	}
	return suspect
}

// outdatedPart returns a part that a machine was sent and that Git has replaced since, or nil.
func outdatedPart(d *steps.Decision, t *statefile.Trial, name string, kind statefile.PartKind) *statefile.Part {
	m := t.Machines[name]
	if m == nil || m.Commit == d.In.Cluster.Commit {
		return nil
	}
	part := xslices.Find(m.Parts, func(p statefile.Part) bool { return p.Kind == kind })
	target, known := declared(d, d.In.Cluster.Machine(name), kind)
	if part == nil || !known {
		return nil
	}
	if kind == statefile.PartKubernetes {
		target = d.In.Seen[name].Config.Targets.Of(talos.Component(part.Component))
	}
	if target == part.To {
		return nil
	}
	return part
}

func shortDigest(parts ...any) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendln(nil, parts...)))
}
