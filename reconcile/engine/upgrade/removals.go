package upgrade

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/kuberelease"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// checkRemovals returns the zero Result unless the step moves a component to a minor version that
// may lack something in use. A failure is not Active, so that the fix can roll out.
func checkRemovals(d *steps.Decision, next change) steps.Result {
	seen, _ := d.In.Observed(next.machine)
	from, to := imagename.ReleaseOf(seen.Config.Images.Of(next.component)), imagename.ReleaseOf(next.image)
	if minor(from) == minor(to) {
		return steps.Result{}
	}
	// The API servers go first, so their steps check the whole cluster. Later steps check their own
	// machine, which may have been paused or unreachable then.
	var names []string
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if seen, _ := d.In.Observed(name); (next.component == render.APIServer || name == next.machine) && seen.Config.Active != "" && d.Eligible(name) {
			names = append(names, name)
		}
	}
	failed := func(why diag.Message) steps.Result {
		return failUnlessChanging(d, core.Verdictf("UpgradeCheckFailed", "cannot move to Kubernetes %s: %s", to, why), changesKubernetes)
	}
	if why := removedSettings(d.In, names, to); why != diag.None {
		return failed(why)
	}
	if next.component != render.APIServer || acceptsUntested(d.In, to) {
		return steps.Result{}
	}
	job := clusterJob(d, core.ActCheckKubernetes, names, fmt.Sprint(to, d.Next.Upgrade.Since.UnixMilli()))
	job.Facts = map[string]string{"from": from, "to": to}
	switch result := d.In.Job(job); {
	case result.Done:
		return steps.Result{}
	case result.Failure != "":
		return failed(diag.New(result.Failure))
	}
	return working("checking for APIs, flags and feature gates that %s removes", to)
}

// acceptsUntested reports whether the cluster's annotation covers a Kubernetes version whose removals are not known.
func acceptsUntested(in *core.Input, version string) bool {
	allowed := in.Cluster.Object.Metadata.Annotations[schema.AnnotationAllowUntested]
	return allowed == talosrelease.Untested && minor(version) == minor(talosrelease.UntestedKubernetes)
}

// removedSettings returns why the active configs of the machines do not work with a Kubernetes
// version, or diag.None. Validation checks only Git, which may be ahead of the machines.
func removedSettings(in *core.Input, names []string, to string) diag.Message {
	if !kuberelease.Known(to) && !acceptsUntested(in, to) {
		return diag.New("this Ichor does not know which flags and feature gates it removes").
			With(remedy.Do("use a newer Ichor"), remedy.Run("talosctl upgrade-k8s"))
	}
	machines := map[string][]string{}
	for _, name := range names {
		seen, _ := in.Observed(name)
		if seen.Config.Forecast {
			continue
		}
		for _, c := range kuberelease.Components(seen.Active) {
			running, target := seen.Config.Images.Of(render.Component(c.Name)), seen.Config.Targets.Of(render.Component(c.Name))
			for _, removal := range c.Removals(cmp.Or(imagename.ReleaseOf(target), to)) {
				if minor(removal.Since) > minor(imagename.ReleaseOf(running)) {
					setting := c.Name + " " + removal.Setting
					machines[setting] = append(machines[setting], name)
				}
			}
		}
	}
	if len(machines) == 0 {
		return diag.None
	}
	var parts []string
	for _, setting := range slices.Sorted(maps.Keys(machines)) {
		parts = append(parts, fmt.Sprintf("the %s (%s)", setting, plural.List(machines[setting], 3)))
	}
	return diag.Newf("it removes %s", strings.Join(parts, ", ")).With(remedy.Edit("delete them from the patches"))
}

// clusterJob returns a job that reads one or more machines. Its result is valid only for the
// occasion and for their current configs.
func clusterJob(d *steps.Decision, kind core.ActionKind, names []string, occasion string) core.Action {
	job, sum := core.Action{Kind: kind, Machine: names[0]}, sha256.New()
	for _, name := range names {
		m, seen := d.In.Cluster.Machine(name), d.In.Seen[name]
		job.Reads = append(job.Reads, talos.Target{Name: name, Endpoint: m.Spec.Endpoint, ControlPlane: core.IsControlPlane(m)})
		fmt.Fprintln(sum, occasion, name, seen.Config.Active, seen.TalosVersion)
	}
	job.Digest = hex.EncodeToString(sum.Sum(nil))
	return job
}
