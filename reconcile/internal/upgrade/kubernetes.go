package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/talosrelease"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// maxKubeletSkew is how many minor versions a kubelet may be behind the API server.
const maxKubeletSkew = 3

// kubernetesQueue returns the remaining steps in order. open is false once no machine, not even a
// paused one, can be behind.
func kubernetesQueue(d *steps.Decision) (queue []change, open bool) {
	machines := d.InOrder()
	for _, c := range components {
		for _, m := range machines {
			name := m.Metadata.Name
			// A control plane is never skipped, or kubelets would overtake its API server.
			member := slices.Contains(d.Wanted, name) || d.Etcd.Holds(name)
			if memory := d.Next.Machines[name]; !member && (c != talos.Kubelet || !enrolled(memory)) {
				continue
			}
			seen, _ := d.In.Observed(name)
			unknown := seen.Config.Active == "" || seen.Config.Wanted == ""
			if !unknown && compareComponent(seen, c) != behind {
				continue
			}
			step := change{machine: name, component: c}
			if !unknown && d.Eligible(name) {
				step.image = seen.Config.Targets.Of(c)
			}
			if open = true; member || step.image != "" {
				queue = append(queue, step)
			}
		}
	}
	return queue, open
}

// kubernetesObjection returns why the queue must not start, however long it waits.
func kubernetesObjection(d *steps.Decision, queue []change) core.Verdict {
	for _, c := range queue {
		if c.image == "" {
			continue
		}
		seen, _ := d.In.Observed(c.machine)
		from, to := talos.ReleaseOf(seen.Config.Images.Of(c.component)), talos.ReleaseOf(c.image)
		switch {
		case c.component != talos.Kubelet && minor(to) > minor(from)+1:
			return core.Verdictf("VersionGap", "%s on %s is at %s and Git declares %s; set kubernetesVersion to a v1.%d release first", c.component, c.machine, from, to, minor(from)+1)
		case seen.TalosVersion != "" && !talosrelease.AtLeast(seen.TalosVersion, talosrelease.Oldest):
			return core.Verdictf("UpgradeRefused", "%s runs Talos %s, and Ichor upgrades only from %s on; use 'talosctl upgrade-k8s'", c.machine, seen.TalosVersion, talosrelease.Oldest)
		case seen.TalosVersion != "" && talosrelease.CheckKubernetes(seen.TalosVersion, to) != nil:
			return core.Verdictf("VersionGap", "%s runs Talos %s, which does not support Kubernetes %s; upgrade Talos first", c.machine, seen.TalosVersion, to)
		}
	}
	return skewObjection(d, queue[0])
}

// skewObjection checks the next step against machines that the upgrade leaves behind.
func skewObjection(d *steps.Decision, next change) core.Verdict {
	to := talos.ReleaseOf(next.image)
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		memory := d.Next.Machines[name]
		seen, _ := d.In.Observed(name)
		version := cmp.Or(talos.ReleaseOf(seen.Config.Images.APIServer), memory.Kubernetes)
		switch running := minor(version); {
		case running == 0 || memory.Removed:
		case next.component == talos.APIServer && minor(to) > running+maxKubeletSkew:
			return core.Verdictf("VersionGap", "the kubelet on %s is at %s, too old for Kubernetes %s; upgrade or remove that machine first", name, version, to)
		case next.component != talos.APIServer && d.Etcd.Holds(name) && minor(to) > running:
			return core.Verdictf("VersionGap", "%s %s would be newer than the API server on %s (%s); update the patch that sets its image", next.component, to, name, version)
		}
	}
	return core.Verdict{}
}

func startKubernetes(d *steps.Decision, queue []change) Result {
	if v := kubernetesObjection(d, queue); !v.None() {
		return Result{Verdict: v}
	}
	if postponed(d, false) != "" {
		return Result{}
	}
	u, next := d.Next.Upgrade, queue[0]
	pulled := pullImages(d, queue)
	if pulled.Failed() {
		return pulled
	}
	if why := cmp.Or(clusterBusy(d), checkComponent(d, next)); why != "" {
		return waiting(why)
	}
	if !pulled.None() {
		return pulled
	}
	if u.Done == 0 || next.component == talos.Kubelet {
		if r := awaitGates(d, next.machine, steps.GateRequest{Purpose: steps.ForComponent}); !r.None() {
			return r
		}
	}
	if r := checkRemovals(d, next); !r.None() {
		return r
	}
	if u.Done == 0 && next.component == talos.APIServer {
		if r := snapshot(d, stageKubernetes); !r.None() {
			return r
		}
	}
	seen, _ := d.In.Observed(next.machine)
	u.Component = &statefile.ComponentUpgrade{
		Machine: next.machine, Component: string(next.component), From: seen.Config.Images.Of(next.component), To: next.image, Since: d.In.Timestamp(),
	}
	return advanceComponent(d, u.Component)
}

// checkComponent returns why a component must not restart now, or "".
func checkComponent(d *steps.Decision, c change) string {
	m := d.In.Cluster.Machine(c.machine)
	if v := d.Excluded(m); !v.None() {
		return v.Message
	}
	seen, refuse := d.CheckManaged(m)
	switch why := core.Unhealthy(d.In, d.Next, c.machine); {
	case refuse != "":
		return refuse
	case c.image == "":
		return fmt.Sprintf("cannot compare %s with Git: %s", c.machine, seen.Config.Problem)
	case why != "":
		return fmt.Sprintf("%s is not Ready: %s", c.machine, why)
	case core.IsControlPlane(m):
		return cmp.Or(unsettled(c.machine, seen), core.OtherAPIServerDown(d.In, d.Next, d.Wanted, c.machine))
	}
	return cmp.Or(unsettled(c.machine, seen), steps.TooManyWorkersDown(d.In, d.Next, c.machine, false))
}

// advanceComponent sets the image and waits for its effect. It does not use try mode, whose expiry
// would be an unplanned downgrade. It returns the zero Result once the step has ended.
func advanceComponent(d *steps.Decision, c *statefile.ComponentUpgrade) Result {
	u, component := d.Next.Upgrade, talos.Component(c.Component)
	if m := d.In.Cluster.Machine(c.Machine); m == nil || !d.Excluded(m).None() {
		u.Component = nil
		return Result{}
	}
	seen, _ := d.In.Observed(c.Machine)
	target := seen.Config.Targets.Of(component)
	missing := awaitComponent(d, c, seen)
	if missing == "" {
		if c.To == target && c.To != c.From {
			u.Done++
			requestSync(d)
		}
		u.Component = nil
		return Result{}
	}
	// After a failure, any new target starts from the image that worked.
	lowered := semver.Compare(talos.ReleaseOf(target), talos.ReleaseOf(c.To)) < 0
	if target != "" && target != c.To && c.To != c.From && (lowered || c.Stopped != "") {
		*c = statefile.ComponentUpgrade{Machine: c.Machine, Component: c.Component, From: c.From, To: c.From, Since: d.In.Timestamp()}
	}
	activity := fmt.Sprintf("upgrading %s on %s to %s", component, c.Machine, talos.ReleaseOf(c.To))
	if c.To == c.From {
		activity = fmt.Sprintf("reverting %s on %s to %s", component, c.Machine, talos.ReleaseOf(c.To))
	}
	if d.Eligible(c.Machine) && seen.Config.Images.Of(component) != c.To && unsettled(c.Machine, seen) == "" && c.Failures < maxFailures {
		set := withConfig(action(d, core.ActSetImage, c.Machine, component, c.To), seen)
		set.Why = activity
		return sending(set)
	}
	if c.Stopped == "" && d.In.Elapsed(core.UpgradeMoment(c.Machine), c.Since) >= d.In.Timing.ComeBack {
		c.Stopped = fmt.Sprintf("%s did not finish within %s: %s; repair the machine, or revert the commit", activity, d.In.Timing.ComeBack, missing)
	}
	if c.Stopped != "" {
		return Result{Verdict: core.Verdict{Reason: "UpgradeStopped", Message: c.Stopped}}
	}
	return working("%s (%s)", activity, missing)
}

// awaitComponent returns the evidence that a step still lacks, or "".
func awaitComponent(d *steps.Decision, c *statefile.ComponentUpgrade, seen core.Seen) string {
	component, release := talos.Component(c.Component), talos.ReleaseOf(c.To)
	if component == talos.Kubelet {
		d.In.RequestKubernetes()
	}
	node, _ := core.NodeOf(d.In, c.Machine)
	switch why := core.Unhealthy(d.In, d.Next, c.Machine); {
	case why != "":
		return why
	case seen.Config.Images.Of(component) != c.To:
		return "its config does not have the image"
	case !isRelease(runningImages(seen).Of(component), release):
		return "it does not run the image yet"
	case component == talos.APIServer && !seen.APIServer.Blocked && semver.Compare(seen.APIServer.Version, release) != 0:
		return "its /version reports " + cmp.Or(seen.APIServer.Version, "nothing")
	case component == talos.Kubelet && (semver.Compare(node.KubeletVersion, release) != 0 || node.Ready != kube.Yes):
		return "its Node is not Ready with that version"
	}
	return ""
}

// isRelease accepts an image ID, which the runtime reports for an image that was pulled by digest.
// The health check has then shown that the container started after its definition changed.
func isRelease(running, release string) bool {
	return strings.HasPrefix(running, "sha256:") || talos.ReleaseOf(running) == release
}

func runningImages(seen core.Seen) talos.Images {
	images := talos.Images{Kubelet: seen.KubeletImage, Proxy: seen.ProxyImage}
	for _, pod := range seen.StaticPods {
		images = images.With(talos.Component(pod.Name), pod.Image)
	}
	return images
}
