package trial

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/noderestriction"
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
		return shortDigest(view.Installer.Image), view.Wanted != ""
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
		f.Parts[n].Reverted = partReverted(d, m, part)
	}
}

// partReverted needs no response from the machine. A version is reverted while Git declares an older
// one. Anything else is reverted from the commit that restores it until one declares the same change again.
func partReverted(d *steps.Decision, m *schema.TalosMachine, p statefile.Part) bool {
	spec := d.In.Cluster.Object.Spec
	view := d.In.Seen[m.Metadata.Name].Config
	switch p.Kind {
	case statefile.PartTalos:
		image := cmp.Or(view.Installer.Image, spec.Target(m.Spec).Image)
		restored := image == p.From && image != p.To
		return restored || older(talos.ReleaseOf(image), talos.ReleaseOf(p.To))
	case statefile.PartKubernetes:
		version := cmp.Or(talos.ReleaseOf(view.Targets.Of(talos.Component(p.Component))), spec.KubernetesVersion)
		return older(version, talos.ReleaseOf(p.To))
	}
	digest, known := declared(d, m, p.Kind)
	if !known {
		return p.Reverted
	}
	// A converted record has the digests of whole configs.
	declares := func(value string) bool { return value == digest || value != "" && value == view.Wanted }
	if declares(p.To) {
		return false
	}
	return p.Reverted || declares(p.From)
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
			} else if was != digest {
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
	for name, m := range t.Machines {
		switch m.Phase {
		case statefile.MachineAccepted:
		case statefile.MachinePassed:
			if anyMachine {
				suspected[name] = t.Suspects[name] != nil || !lacks(d, d.In.Cluster.Machine(name), statefile.PartConfig)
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
			suspects[name] = newSuspect(d, d.In.Cluster.Machine(name))
		}
	}
	t.Suspects = suspects
}

func newSuspect(d *steps.Decision, m *schema.TalosMachine) *statefile.Suspect {
	suspect := &statefile.Suspect{}
	for _, kind := range machineParts {
		if digest, known := declared(d, m, kind); known {
			declare(suspect, kind, digest)
		}
	}
	return suspect
}

func shortDigest(parts ...any) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendln(nil, parts...)))
}
