package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// imageChange is one of the images that a step of a Kubernetes upgrade changes.
type imageChange struct {
	component talos.Component
	from, to  string
}

func imageChanges(c *statefile.ComponentUpgrade) []imageChange {
	changes := []imageChange{{talos.Component(c.Component), c.From, c.To}}
	if c.SchedulerTo != "" {
		changes = append(changes, imageChange{talos.Scheduler, c.SchedulerFrom, c.SchedulerTo})
	}
	return changes
}

// advanceComponent sets the images and waits for their effect. It does not use try mode, whose
// expiry would be an unplanned downgrade. It returns the zero Result once the step has ended.
func advanceComponent(d *steps.Decision, c *statefile.ComponentUpgrade) steps.Result {
	u := d.Next.Upgrade
	if m := d.In.Cluster.Machine(c.Machine); m == nil || !d.Excluded(m).None() {
		setComponent(d.Next, c.Machine, nil)
		return steps.Result{}
	}
	seen, _ := d.In.Observed(c.Machine)
	missing := awaitComponent(d, c, seen)
	if missing == "" {
		for _, i := range imageChanges(c) {
			if i.to == seen.Config.Targets.Of(i.component) && i.to != i.from {
				u.Done++
				steps.ProveImage(d, c.Machine, i.component, i.to)
				requestSync(d)
			}
		}
		setComponent(d.Next, c.Machine, nil)
		return steps.Result{}
	}
	revertIfSuperseded(d, c, seen)
	doing := fmt.Sprintf("upgrading %s on %s to %s", c.Component, c.Machine, talos.ReleaseOf(c.To))
	if c.To == c.From {
		doing = fmt.Sprintf("reverting %s on %s to %s", c.Component, c.Machine, talos.ReleaseOf(c.To))
	}
	unset := slices.ContainsFunc(imageChanges(c), func(i imageChange) bool { return seen.Config.Images.Of(i.component) != i.to })
	late := d.In.Elapsed(core.UpgradeMoment(c.Machine), c.Since) >= d.In.Timing.ComeBack
	if d.Eligible(c.Machine) && unset && unsettled(c.Machine, seen) == "" && (c.Failures < maxFailures || late) {
		if late && c.Stopped == "" && c.Failures < maxFailures {
			c.Since = d.In.Timestamp() // The component has not had its time yet, as after an agent's absence.
		}
		set := withConfig(action(d, core.ActSetImage, c.Machine, talos.Component(c.Component), c.To), seen)
		set.Scheduler, set.Why = c.SchedulerTo, doing
		return sending(d.Queued(activity.Upgrade), set)
	}
	if c.Stopped == "" && late && !d.In.Stabilizing(c.Machine) {
		c.Stopped = fmt.Sprintf("%s did not finish within %s: %s; repair the machine, or revert the commit", doing, d.In.Timing.ComeBack, missing)
	}
	if c.Stopped != "" {
		return steps.Result{Verdict: core.Verdict{Reason: "UpgradeStopped", Message: c.Stopped}}
	}
	return working("%s (%s)", doing, missing)
}

// revertIfSuperseded turns an unfinished step back if Git lowers its target. After a failure, any
// new target starts from the image that worked.
func revertIfSuperseded(d *steps.Decision, c *statefile.ComponentUpgrade, seen core.Seen) {
	superseded := func(i imageChange) bool {
		target := seen.Config.Targets.Of(i.component)
		lowered := semver.Compare(talos.ReleaseOf(target), talos.ReleaseOf(i.to)) < 0
		return target != "" && target != i.to && i.to != i.from && (lowered || c.Stopped != "")
	}
	if !slices.ContainsFunc(imageChanges(c), superseded) {
		return
	}
	serves := func(pod talos.StaticPod) bool {
		return pod.Name == c.Component && pod.Current && pod.Ready && isRelease(pod.Image, talos.ReleaseOf(c.To))
	}
	if c.SchedulerTo != "" && seen.Config.Images.APIServer == c.To && slices.ContainsFunc(seen.StaticPods, serves) {
		// An API server that has served may have written data that the old one cannot read.
		c.Component, c.From, c.SchedulerFrom = string(talos.Scheduler), c.SchedulerFrom, ""
	}
	*c = statefile.ComponentUpgrade{
		Machine: c.Machine, Component: c.Component, From: c.From, To: c.From,
		SchedulerFrom: c.SchedulerFrom, SchedulerTo: c.SchedulerFrom, Since: d.In.Timestamp(),
	}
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
	case c.SchedulerTo != "" && (seen.Config.Images.Scheduler != c.SchedulerTo || !isRelease(runningImages(seen).Scheduler, talos.ReleaseOf(c.SchedulerTo))):
		return "its scheduler does not run the image yet"
	case component == talos.APIServer && !seen.APIServer.Blocked && semver.Compare(seen.APIServer.Version, release) != 0:
		return "its /version reports " + cmp.Or(seen.APIServer.Version, "nothing")
	case component == talos.Kubelet && (semver.Compare(node.KubeletVersion, release) != 0 || node.Ready != kube.Yes):
		return "its Node is not Ready with that version"
	}
	return ""
}

// componentsLeft counts the components that are behind Git, including those of the current steps.
func componentsLeft(d *steps.Decision) (left int) {
	queue, _ := kubernetesQueue(d)
	for _, f := range d.Next.AllFlights() {
		c := f.Component
		if c == nil {
			continue
		}
		seen, _ := d.In.Observed(c.Machine)
		for _, i := range imageChanges(c) {
			queue = slices.DeleteFunc(queue, func(q change) bool { return q.machine == c.Machine && q.component == i.component })
			if semver.Compare(talos.ReleaseOf(i.from), talos.ReleaseOf(cmp.Or(seen.Config.Targets.Of(i.component), i.to))) < 0 {
				left++
			}
		}
	}
	return left + len(queue)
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
