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

// WithRunning validates a change of a cluster's versions against what its nodes run.
func WithRunning(cluster string, running Running) Option {
	return func(o *options) {
		if o.running == nil {
			o.running = map[string]Running{}
		}
		o.running[cluster] = running
	}
}

// WithHistory makes a skipped minor version a warning if it reverts an earlier commit. It applies
// to the clusters that WithRunning does not name.
func WithHistory(history History) Option {
	return func(o *options) { o.history = history }
}

// versioned is a component whose version a TalosCluster sets.
type versioned struct {
	name    string
	desired func(*schema.TalosCluster) string
	running func(Running) map[string]string
}

// versionRules are the components by the rule that checks their changes.
var versionRules = map[string]versioned{
	"talos-upgrade": {"Talos", func(c *schema.TalosCluster) string { return c.Spec.TalosVersion },
		func(r Running) map[string]string { return r.Talos }},
	"kubernetes-upgrade": {"Kubernetes", func(c *schema.TalosCluster) string { return c.Spec.KubernetesVersion },
		func(r Running) map[string]string { return r.Kubernetes }},
}

// reviewVersionChange adds what a comparison of two commits cannot show. Lowering a version moves no
// node, so undoing that is no skipped minor version, however far it went.
func (o *options) reviewVersionChange(f *Finding, old, proposed *schema.Fleet) {
	component, is := versionRules[f.Rule]
	if !is || f.failed || f.Kind != schema.KindCluster {
		return
	}
	before, after := old.Cluster(f.Name), proposed.Cluster(f.Name)
	if before == nil || after == nil {
		return
	}
	from, errFrom := parseSemver(component.desired(before))
	to, errTo := parseSemver(component.desired(after))
	if errFrom != nil || errTo != nil {
		return
	}
	running, observed := o.running[f.Name]
	versions := component.running(running)
	known, behind, ahead := running.Uninstalled, false, ""
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if v, err := parseSemver(versions[name]); err == nil {
			known, behind = true, behind || v.Minor+1 < to.Minor
			if ahead == "" && v.GT(to.Version) {
				ahead = fmt.Sprintf(" (%s was last seen with v%s)", name, v.Version)
			}
		}
	}
	step := fmt.Sprintf("%s raises %s from %s to v%s", f.Name, component.name, component.desired(before), to.Version)
	switch {
	case f.Severity == Warning:
		f.Message += ahead
	case to.Major != from.Major || to.Minor <= from.Minor+1: // The error is not about a skipped minor.
	case known && !behind:
		f.Severity, f.Message = Warning, step+": no node skips a minor version"
	case !observed && component.previous(before, o.history) == component.desired(after):
		f.Severity, f.Message = Warning, step+" again: the agent accepts this only if no node skips a minor version; check with 'ichor status'"
	}
}

// previous returns the version that the cluster had before its current one, or "".
func (v versioned) previous(cluster *schema.TalosCluster, history History) string {
	for fleet := range history.fleets(cluster.Source.File) {
		if earlier := fleet.Cluster(cluster.Metadata.Name); earlier != nil && v.desired(earlier) != v.desired(cluster) {
			return v.desired(earlier)
		}
	}
	return ""
}
