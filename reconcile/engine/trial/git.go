package trial

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
	"ichor.maesh.dev/talos/render"
)

// declared returns a digest of the config, or of the labels and taints, that Git declares for a machine.
func declared(d *steps.Decision, m *schema.TalosMachine, kind clusterstate.PartKind) (digest string, known bool) {
	if d.Next.FlightOf(m.Metadata.Name).Rollback != nil {
		return "", false // The decision sees an earlier commit for this machine.
	}
	if kind == clusterstate.PartConfig {
		digest = d.In.Seen[m.Metadata.Name].Config.WantedSettings
		return digest, digest != ""
	}
	return shortDigest(noderestriction.Forbidden(&m.Spec)), true
}

// lacks reports whether Ichor has yet to give a machine, which must respond, a part that Git declares.
func lacks(d *steps.Decision, m *schema.TalosMachine, part clusterstate.Part) bool {
	view := d.In.Seen[m.Metadata.Name].Config
	memory := d.Next.Machines[m.Metadata.Name]
	switch part.Kind {
	case clusterstate.PartConfig:
		return view.Wanted != "" && view.WantedSettings != view.ActiveSettings
	case clusterstate.PartTalos:
		return memory.Upgrade != nil
	case clusterstate.PartKubernetes:
		c := render.Component(part.Component)
		requested := d.Next.Upgrade != nil && d.Next.Upgrade.Kubernetes
		return requested && older(imagename.ReleaseOf(view.Images.Of(c)), imagename.ReleaseOf(view.Targets.Of(c)))
	case clusterstate.PartManifests:
		return d.Next.Manifests.Pending()
	}
	want := noderestriction.Forbidden(&m.Spec)
	if memory.Node == nil {
		return len(want) > 0
	}
	return !memory.Node.InSync || !slices.Equal(memory.Node.Owned, want)
}

// lacksAny reports whether a machine responds, and has yet to get one of the parts.
func lacksAny(d *steps.Decision, name string, parts []clusterstate.Part) bool {
	return d.Eligible(name) && slices.ContainsFunc(parts, func(p clusterstate.Part) bool { return lacks(d, d.In.Cluster.Machine(name), p) })
}

// older is false if either version is not known.
func older(version, than string) bool {
	return version != "" && than != "" && semver.Compare(version, than) < 0
}

// followReverts records which parts of a finding Git has reverted.
func followReverts(d *steps.Decision, f *clusterstate.Finding) {
	m := d.In.Cluster.Machine(f.Machine)
	for n, part := range f.Parts {
		switch {
		case part.Kind == clusterstate.PartConfig, part.Kind == clusterstate.PartNode:
			f.Parts[n].Revert = settingsRevert(d, m, part)
		case versionReverted(d, m, part):
			f.Parts[n].Revert = clusterstate.RevertDeclared
		default:
			f.Parts[n].Revert = clusterstate.NotReverted
		}
	}
}

// versionReverted reports whether Git declares an older version, or the previous image. The machine need not respond.
func versionReverted(d *steps.Decision, m *schema.TalosMachine, p clusterstate.Part) bool {
	spec := d.In.Cluster.Object.Spec
	view := d.In.Seen[m.Metadata.Name].Config
	if p.Kind == clusterstate.PartKubernetes {
		version := cmp.Or(imagename.ReleaseOf(view.Targets.Of(render.Component(p.Component))), spec.KubernetesVersion)
		return older(version, imagename.ReleaseOf(p.To))
	}
	image := cmp.Or(view.Installer.Image, spec.Target(m.Spec).Image)
	restored := image == p.From && image != p.To
	return restored || older(imagename.ReleaseOf(image), imagename.ReleaseOf(p.To))
}

// settingsRevert returns the next phase of the revert of a config or of taints. The machine need not respond.
func settingsRevert(d *steps.Decision, m *schema.TalosMachine, p clusterstate.Part) clusterstate.RevertPhase {
	digest, known := declared(d, m, p.Kind)
	whole := cmp.Or(d.In.Seen[m.Metadata.Name].Config.Wanted, digest) // A converted record has the digests of whole configs.
	switch {
	case !known:
		return p.Revert
	case p.To == digest, p.To == whole:
		return clusterstate.NotReverted
	case p.Revert == clusterstate.RevertDone:
		return clusterstate.RevertDone
	case p.From != digest && p.From != whole:
		return clusterstate.NotReverted
	case lacks(d, m, p):
		return clusterstate.RevertDeclared
	}
	return clusterstate.RevertDone
}

func shortDigest(parts ...any) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendln(nil, parts...)))
}
