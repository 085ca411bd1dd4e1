package trial

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A machine always gets all that Git declares for it, so a newer commit carries a held change along.
// This file remembers which machines have yet to get what a commit declared.

// The parts that have no component.
var (
	ConfigPart    = clusterstate.Part{Kind: clusterstate.PartConfig}
	TalosPart     = clusterstate.Part{Kind: clusterstate.PartTalos}
	nodePart      = clusterstate.Part{Kind: clusterstate.PartNode}
	manifestsPart = clusterstate.Part{Kind: clusterstate.PartManifests}
)

// wholeCluster takes the place of a machine's name for the manifests, which are sent once for the cluster.
// No machine can have this name.
const wholeCluster = ""

// kubernetesParts returns the components, in the order of an upgrade.
func kubernetesParts() (parts []clusterstate.Part) {
	for _, c := range core.KubernetesComponents {
		parts = append(parts, clusterstate.Part{Kind: clusterstate.PartKubernetes, Component: string(c)})
	}
	return parts
}

// machineParts are the parts that Git declares for each machine.
var machineParts = append([]clusterstate.Part{ConfigPart, nodePart, TalosPart}, kubernetesParts()...)

// nameOf returns a key of SentCommit.Awaiting.
func nameOf(p clusterstate.Part) string { return cmp.Or(p.Component, string(p.Kind)) }

func isVersion(p clusterstate.Part) bool {
	return p.Kind == clusterstate.PartTalos || p.Kind == clusterstate.PartKubernetes
}

// recordCommit notes what the machines lack when Ichor begins to send the applied commit.
func recordCommit(d *steps.Decision, t *clusterstate.Trial) {
	if t.Commit != d.In.Cluster.Commit {
		forgetRunningProbes(t)
		for n, f := range t.Findings {
			t.Findings[n].Commit = commitHeldBy(t, f)
			t.Findings[n].Worsened = false
		}
	}
	t.Commit = d.In.Cluster.Commit
	if surveyOf(t, t.Commit) == nil {
		t.Sent = xslices.Filter(t.Sent, func(c clusterstate.SentCommit) bool { return c.Commit != t.Commit })
		t.Sent = append(t.Sent, surveyCommit(d))
	}
}

// commitHeldBy returns the commit that a finding holds now.
func commitHeldBy(t *clusterstate.Trial, f clusterstate.Finding) string {
	if f.Worsened {
		return t.Commit
	}
	return f.Commit
}

// surveyOf returns what the machines lacked of a commit, or nil if that is not known.
func surveyOf(t *clusterstate.Trial, commit string) *clusterstate.SentCommit {
	return xslices.Find(t.Sent, func(c clusterstate.SentCommit) bool { return c.Commit == commit && !c.Unsurveyed })
}

// surveyCommit lists the machines that lack each part of the applied commit.
func surveyCommit(d *steps.Decision) clusterstate.SentCommit {
	var known []*schema.TalosMachine
	var unknown []string
	for _, m := range d.In.Cluster.Machines {
		view := d.In.Seen[m.Metadata.Name].Config
		if view.Wanted != "" && view.Active != "" {
			known = append(known, m)
		} else {
			unknown = append(unknown, m.Metadata.Name)
		}
	}
	awaiting := map[string][]string{}
	for _, part := range machineParts {
		// A machine whose config is unknown may lack whatever another one does.
		if names := machinesBehind(d, known, part); len(names) > 0 {
			awaiting[nameOf(part)] = slices.Concat(names, unknown)
		}
	}
	sent := clusterstate.SentCommit{Commit: d.In.Cluster.Commit, AwaitsManifests: changesManifests(d, known)}
	if len(awaiting) > 0 {
		sent.Awaiting = awaiting
	}
	return sent
}

// machinesBehind returns the names of the machines that do not run a part as Git declares it.
func machinesBehind(d *steps.Decision, machines []*schema.TalosMachine, part clusterstate.Part) (names []string) {
	for _, m := range machines {
		seen := d.In.Seen[m.Metadata.Name]
		// An operation can install a newer release that no commit has requested.
		runsOlderTalos := part.Kind == clusterstate.PartTalos && older(seen.TalosVersion, seen.Config.Installer.Version)
		if runsOlderTalos || lacks(d, m, part) {
			names = append(names, m.Metadata.Name)
		}
	}
	return names
}

// changesManifests reports whether a manifest sync is due, or will follow what the machines lack.
func changesManifests(d *steps.Decision, machines []*schema.TalosMachine) bool {
	if d.Next.Manifests.Pending() {
		return true
	}
	for _, m := range machines {
		configStartsSync := d.In.Seen[m.Metadata.Name].Config.Synced != ""
		lacksVersion := slices.ContainsFunc(machineParts, func(p clusterstate.Part) bool { return isVersion(p) && lacks(d, m, p) })
		if configStartsSync || lacksVersion {
			return true
		}
	}
	return false
}

// crossOff takes the machines off the lists that are seen to run what they were sent.
func crossOff(d *steps.Decision, t *clusterstate.Trial) {
	for _, sent := range t.Sent {
		for _, part := range machineParts {
			names, listed := sent.Awaiting[nameOf(part)]
			if !listed {
				continue
			}
			sent.Awaiting[nameOf(part)] = xslices.Filter(names, func(name string) bool { return !received(d, t, sent.Commit, name, part) })
		}
	}
}

// received reports whether a machine was sent a part of a commit, or of the latest one, and runs it.
func received(d *steps.Decision, t *clusterstate.Trial, commit, name string, part clusterstate.Part) bool {
	p := sentPart(t, name, part)
	if p == nil {
		return false
	}
	if p.Commit != commit && p.Commit != t.Commit {
		return false
	}
	return runs(d, name, *p)
}

// runs reports whether a machine is seen to run a part that it was sent, or what Git declares now.
func runs(d *steps.Decision, name string, p clusterstate.Part) bool {
	if !d.Eligible(name) || steps.BeingChanged(d.Next, name) {
		return false
	}
	return p.To == d.In.Seen[name].Config.ActiveSettings || !lacks(d, d.In.Cluster.Machine(name), p)
}

// forgetCommits drops the commits that no present or future hold can name.
func forgetCommits(t *clusterstate.Trial) {
	t.Sent = xslices.Filter(t.Sent, func(sent clusterstate.SentCommit) bool {
		heldUnread := t.Unread != nil && sent.Commit == t.Unread.Commit
		if sent.Commit == t.Commit || heldUnread {
			return true
		}
		return slices.ContainsFunc(t.Findings, func(f clusterstate.Finding) bool { return f.Commit == sent.Commit })
	})
}

// HasReached reports whether the change has reached a machine, which then has its baseline. t may be nil.
func HasReached(t *clusterstate.Trial, name string) bool { return t != nil && t.Machines[name] != nil }

// sentPart returns the record of a part that a machine was sent, or nil.
func sentPart(t *clusterstate.Trial, name string, part clusterstate.Part) *clusterstate.Part {
	m := t.Machines[name]
	if m == nil {
		return nil
	}
	return xslices.Find(m.Parts, func(p clusterstate.Part) bool { return nameOf(p) == nameOf(part) })
}

// awaits reports whether a machine, or wholeCluster, has yet to get a part of a commit. Without a list, every machine has.
func awaits(t *clusterstate.Trial, commit, name string, part clusterstate.Part) bool {
	sent := surveyOf(t, commit)
	if sent == nil || slices.Contains(sent.Awaiting[nameOf(part)], name) {
		return true
	}
	if part.Kind == clusterstate.PartManifests {
		return sent.AwaitsManifests
	}
	// An image boots with the config in Git.
	return part.Kind == clusterstate.PartTalos && awaits(t, commit, name, ConfigPart)
}

// anyAwaits reports whether a machine has yet to be sent a part of a commit. Without a list, that is assumed.
func anyAwaits(t *clusterstate.Trial, commit string) bool {
	sent := surveyOf(t, commit)
	if sent == nil {
		return true
	}
	if sent.AwaitsManifests && t.Sync == clusterstate.SyncNone {
		return true
	}
	for _, part := range machineParts {
		for _, name := range sent.Awaiting[nameOf(part)] {
			p := sentPart(t, name, part)
			if p == nil || p.Commit != commit {
				return true
			}
		}
	}
	return false
}

// Reverts reports whether Git declares the config that a machine had before the changes that are on trial.
func Reverts(d *steps.Decision, name string) bool {
	return HadSettings(d.Next.Trial, name, d.In.Seen[name].Config.WantedSettings)
}

// HadSettings reports whether a machine had the settings with a digest before the changes that are on trial. t may be nil.
func HadSettings(t *clusterstate.Trial, name, digest string) bool {
	if t == nil {
		return false
	}
	p := sentPart(t, name, ConfigPart)
	return p != nil && p.From == digest
}

// SentImage reports whether the changes that are on trial include a machine's Talos image.
func SentImage(t *clusterstate.Trial, name string) bool { return sentPart(t, name, TalosPart) != nil }

// anyLacks reports whether a machine that responds has yet to get a part.
func anyLacks(d *steps.Decision, part clusterstate.Part) bool {
	return slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool {
		return d.Eligible(m.Metadata.Name) && lacks(d, m, part)
	})
}
