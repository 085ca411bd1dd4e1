package validate

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/schema"
)

// Running is what the nodes of one cluster run.
type Running struct {
	// Talos and Kubernetes are versions by machine name. Empty versions are unknown.
	Talos, Kubernetes map[string]string
	// Uninstalled means that the cluster is known to have no installed machine.
	Uninstalled bool
}

// WithRunning validates a lowered version of a cluster against what its nodes run.
func WithRunning(cluster string, running Running) Option {
	return func(o *options) {
		if o.running == nil {
			o.running = map[string]Running{}
		}
		o.running[cluster] = running
	}
}

// WithHistory makes a lowered version a warning if it reverts an earlier commit. It applies to
// the clusters that WithRunning does not name.
func WithHistory(history History) Option {
	return func(o *options) { o.history = history }
}

// versioned is a component whose version a TalosCluster sets.
type versioned struct {
	name    string
	desired func(*schema.TalosCluster) string
	running func(Running) map[string]string
}

// versionRules are the components by the rule that refuses their downgrade.
var versionRules = map[string]versioned{
	"talos-upgrade": {"Talos", func(c *schema.TalosCluster) string { return c.Spec.TalosVersion },
		func(r Running) map[string]string { return r.Talos }},
	"kubernetes-upgrade": {"Kubernetes", func(c *schema.TalosCluster) string { return c.Spec.KubernetesVersion },
		func(r Running) map[string]string { return r.Kubernetes }},
}

// reviewDowngrade turns a finding about a lowered version into a warning if it is a revert. The
// rules compare two commits, and cannot tell whether a node ever ran the higher version.
func (o *options) reviewDowngrade(f *Finding, old, proposed *schema.Fleet) {
	component, is := versionRules[f.Rule]
	if !is || f.failed {
		return
	}
	before, after := old.Cluster(f.Name), proposed.Cluster(f.Name)
	if before == nil || after == nil {
		return
	}
	from, errFrom := parseSemver(component.desired(before))
	to, errTo := parseSemver(component.desired(after))
	if errFrom != nil || errTo != nil || to.GTE(from.Version) {
		return
	}
	step := fmt.Sprintf("%s reverts %s v%s to v%s", f.Name, component.name, from.Version, to.Version)
	running, observed := o.running[f.Name]
	machine, newest := newestVersion(component.running(running))
	switch {
	case !observed:
		if from.Major == to.Major && from.Minor-to.Minor <= 1 && component.wasAtMost(to, before, o.history) {
			f.Severity, f.Message = Warning, step+": the agent accepts this only if no node runs a newer version; check with 'ichor status'"
		}
	case machine == "" && !running.Uninstalled:
		f.Message += " (no node has reported its version yet)"
	case machine != "" && newest.GT(to.Version):
		f.Message += fmt.Sprintf(" (%s runs v%s)", machine, newest.Version)
	default:
		f.Severity, f.Message = Warning, step+": no node runs a newer version"
	}
}

// wasAtMost reports whether an earlier commit gave the cluster this version or a lower one.
func (v versioned) wasAtMost(limit version, cluster *schema.TalosCluster, history History) bool {
	for fleet := range history.fleets(cluster.Source.File) {
		if earlier := fleet.Cluster(cluster.Metadata.Name); earlier != nil {
			if was, err := parseSemver(v.desired(earlier)); err == nil && was.LTE(limit.Version) {
				return true
			}
		}
	}
	return false
}

// newestVersion returns the highest known version and a machine that runs it, or no machine.
func newestVersion(versions map[string]string) (machine string, newest version) {
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if v, err := parseSemver(versions[name]); err == nil && (machine == "" || v.GT(newest.Version)) {
			machine, newest = name, v
		}
	}
	return machine, newest
}
