package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// apiServerServes reports whether the machine's API server serves with an image.
func apiServerServes(seen core.Seen, image string) bool {
	if seen.APIServer.Ready == fact.No && !seen.APIServer.Blocked {
		return false // Its pod's status can be Ready just before each crash.
	}
	release := imagename.ReleaseOf(image)
	return seen.Config.Images.APIServer == image && slices.ContainsFunc(seen.StaticPods, func(pod talos.StaticPod) bool {
		return pod.Name == string(render.APIServer) && pod.Current && pod.Ready && isRelease(pod.Image, release)
	})
}

// dueChanges returns the images that a step must set now. No component may be a minor version ahead
// of the API server beside it, so they wait until the new one serves. The scheduler does not wait,
// because Talos would restart the API server again for it.
func dueChanges(c *clusterstate.ComponentUpgrade, seen core.Seen) []core.ImageChange {
	// A pod's status can be Ready just before its first crash.
	answers := seen.APIServer.Ready == fact.Yes && semver.Compare(seen.APIServer.Version, imagename.ReleaseOf(c.Lead().To)) == 0 || seen.APIServer.Blocked && apiServerServes(seen, c.Lead().To)
	barrier := c.Lead().Component == string(render.APIServer) && minor(imagename.ReleaseOf(c.Lead().To)) > minor(imagename.ReleaseOf(c.Lead().From)) && !answers
	return slices.DeleteFunc(core.ImageChanges(c), func(i core.ImageChange) bool {
		return seen.Config.Images.Of(i.Component) == i.To || barrier && i.Component != render.APIServer && i.Component != render.Scheduler
	})
}

// describeStep returns what a step is doing.
func describeStep(c *clusterstate.ComponentUpgrade) string {
	verb := "upgrading"
	if c.Lead().To == c.Lead().From {
		verb = "reverting"
	} else if semver.Compare(imagename.ReleaseOf(c.Lead().To), imagename.ReleaseOf(c.Lead().From)) < 0 {
		verb = "downgrading"
	}
	return fmt.Sprintf("%s %s on %s to %s", verb, core.DescribeImages(c), c.Machine, imagename.ReleaseOf(c.Lead().To))
}

// stepPhase is the phase of a Kubernetes step whose machine has not shown the result yet.
type stepPhase int

const (
	// settingImages has images to set, and a machine that can take them.
	settingImages stepPhase = iota
	// restarting waits for the components until the deadline.
	restarting
	// stepFailed has missed the deadline, or its calls were refused. It ends if the machine recovers.
	stepFailed
)

func stepPhaseOf(d *steps.Decision, c *clusterstate.ComponentUpgrade, seen core.Seen) stepPhase {
	takesImages := d.Eligible(c.Machine) && !steps.HasStaged(seen)
	backsOff := c.Failures >= maxFailures && !stepIsLate(d, c)
	if takesImages && !backsOff && len(dueChanges(c, seen)) > 0 {
		return settingImages
	}
	if c.Stopped != diag.None {
		return stepFailed
	}
	return restarting
}

func stepIsLate(d *steps.Decision, c *clusterstate.ComponentUpgrade) bool {
	return d.In.AwaitStep(c.Machine, c.Since, d.In.Timing.ComeBack).Expired()
}

// advanceComponent sets the images and waits for their effect. It does not use try mode, whose
// expiry would be an unplanned downgrade. It returns the zero Result once the step has ended.
func advanceComponent(d *steps.Decision, c *clusterstate.ComponentUpgrade) steps.Result {
	if leavesMachine(d, c) || d.In.Unlisted.Has(c.Machine) {
		setComponent(d.Next, c.Machine, nil)
		return steps.Result{}
	}
	seen, _ := d.In.Observed(c.Machine)
	missing := awaitComponent(d, c, seen)
	if missing == "" {
		finishStep(d, c, seen)
		return steps.Result{}
	}
	revertIfSuperseded(d, c, seen)
	if d.IsPaused(c.Machine) && len(dueChanges(c, seen)) > 0 {
		return steps.Result{Verdict: core.Verdictf("UpgradeStopped", "%s cannot continue: %s", describeStep(c), d.WhyUnchanged(c.Machine))}
	}
	phase := stepPhaseOf(d, c, seen)
	if phase == settingImages && wasRefused(c, seen) && len(trial.Holding(d.Next.Trial)) > 0 {
		setComponent(d.Next, c.Machine, nil) // The machine is unchanged, so it needs a new admission.
		return steps.Result{}
	}
	if phase == settingImages {
		return setImages(d, c, seen)
	}
	needsConfig := stepNeedsConfig(d, c, seen)
	if needsConfig {
		d.Next.Upgrade.Order = clusterstate.ConfigFirst
	}
	switch {
	case phase == stepFailed:
	case stepIsLate(d, c) && !d.In.Stabilizing(c.Machine):
		c.Stopped = diag.Newf("%s did not finish within %s: %s", describeStep(c), d.In.Timing.ComeBack, missing).
			With(remedy.Revert, core.RepairMachine)
	case needsConfig && !d.IsPaused(c.Machine):
		return waiting(diag.Newf("%s first gets the config in Git, which may repair it (%s)", c.Machine, missing))
	case steps.YieldsToReturn(d, c.Machine, d.In.Elapsed(c.Since)):
		return waiting(diag.Newf("%s (%s); %s returns to its previous config meanwhile", describeStep(c), missing, d.NextReturn))
	default:
		return working("%s (%s)", describeStep(c), missing)
	}
	return steps.Result{Verdict: core.Verdict{Reason: "UpgradeStopped", Message: d.PastPause(c.Machine, c.Stopped)}}
}

// leavesMachine reports whether a step ends because Git excludes its machine. An upgrade never continues without
// a control plane, so a paused one keeps its step until it is healthy. Only that record leads back to the images that worked.
func leavesMachine(d *steps.Decision, c *clusterstate.ComponentUpgrade) bool {
	m := d.In.Cluster.Machine(c.Machine)
	if m == nil {
		return true
	}
	healthy := core.Unhealthy(d.In, d.Next, c.Machine) == ""
	if d.IsPaused(c.Machine) && core.IsControlPlane(m) {
		return healthy
	}
	return d.Leaves(c.Machine, !healthy || c.Stopped != diag.None)
}

// wasRefused reports whether a step has used up its attempts, and its machine has none of its images.
func wasRefused(c *clusterstate.ComponentUpgrade, seen core.Seen) bool {
	if c.Failures < maxFailures || c.Lead().To == c.Lead().From {
		return false
	}
	return !slices.ContainsFunc(core.ImageChanges(c), func(i core.ImageChange) bool { return seen.Config.Images.Of(i.Component) == i.To })
}

func setImages(d *steps.Decision, c *clusterstate.ComponentUpgrade, seen core.Seen) steps.Result {
	if stepIsLate(d, c) && c.Stopped == diag.None && c.Failures < maxFailures {
		c.Since = d.In.Timestamp() // The component has not had its time yet, as after an agent's absence.
	}
	due := dueChanges(c, seen)
	set := withConfig(action(d, core.ActSetImage, c.Machine, due[0].Component, due[0].To), seen)
	for _, with := range due[1:] {
		set.With = set.With.With(with.Component, with.To)
	}
	set.Scheduler = set.With.Scheduler
	set.Why = diag.New(describeStep(c))
	if string(set.Component) != c.Lead().Component {
		set.Facts["component"] = string(set.Component)
	}
	return sending(d.Queued(activity.Upgrade), set)
}

// finishStep counts the images that have reached their target. A reverted step has none.
func finishStep(d *steps.Decision, c *clusterstate.ComponentUpgrade, seen core.Seen) {
	for _, i := range core.ImageChanges(c) {
		if i.To == seen.Config.Targets.Of(i.Component) && i.To != i.From {
			d.Next.Upgrade.Done++
			canary.ProveImage(d, c.Machine, i.Component, i.To)
			requestSync(d)
		}
	}
	setComponent(d.Next, c.Machine, nil)
}

// revertIfSuperseded turns an unfinished step back if Git lowers its target. After a failure, any
// new target starts from the image that worked.
func revertIfSuperseded(d *steps.Decision, c *clusterstate.ComponentUpgrade, seen core.Seen) {
	superseded := func(i core.ImageChange) bool {
		target := seen.Config.Targets.Of(i.Component)
		lowered := semver.Compare(imagename.ReleaseOf(target), imagename.ReleaseOf(i.To)) < 0
		if target == "" || target == i.To || i.To == i.From {
			return false
		}
		return lowered || c.Stopped != diag.None
	}
	if !slices.ContainsFunc(core.ImageChanges(c), superseded) {
		return
	}
	back := core.ImageChanges(c)
	// A failing kubelet takes the pod's status with it, but it got its image only after the API server had answered.
	followed := func(i core.ImageChange) bool {
		return i.Component == render.Kubelet && seen.Config.Images.Kubelet == i.To && minor(imagename.ReleaseOf(c.Lead().To)) > minor(imagename.ReleaseOf(c.Lead().From))
	}
	if len(back) > 1 && back[0].Component == render.APIServer && (apiServerServes(seen, c.Lead().To) || slices.ContainsFunc(back, followed)) {
		back = back[1:] // An API server that has served may have written data that the old one cannot read.
	}
	for n := range back {
		back[n].To = back[n].From
	}
	*c = core.NewStep(d.In, c.Machine, back)
}

// awaitComponent returns the evidence that a step still lacks, or "".
func awaitComponent(d *steps.Decision, c *clusterstate.ComponentUpgrade, seen core.Seen) (missing string) {
	missing = core.Unhealthy(d.In, d.Next, c.Machine)
	for _, i := range core.ImageChanges(c) {
		missing = cmp.Or(missing, awaitImage(d, c.Machine, i, seen))
	}
	return missing
}

func awaitImage(d *steps.Decision, name string, i core.ImageChange, seen core.Seen) string {
	release := imagename.ReleaseOf(i.To)
	if i.Component == render.Kubelet {
		d.In.RequestKubernetes()
	}
	switch node, _ := core.NodeOf(d.In, name); {
	case seen.Config.Images.Of(i.Component) != i.To:
		return fmt.Sprintf("its config does not have the %s image", i.Component)
	case !isRelease(runningImages(seen).Of(i.Component), release):
		return fmt.Sprintf("it does not run the %s image yet", i.Component)
	case i.Component == render.APIServer && !seen.APIServer.Blocked && semver.Compare(seen.APIServer.Version, release) != 0:
		return "its /version reports " + cmp.Or(seen.APIServer.Version, "nothing")
	case i.Component == render.Kubelet && (semver.Compare(node.KubeletVersion, release) != 0 || node.Ready != fact.Yes):
		return "its Node is not Ready with that version"
	}
	return ""
}

// componentsLeft counts the components that are behind Git, including those of the current steps.
func componentsLeft(d *steps.Decision) (left int) {
	queue, _ := kubernetesQueue(d)
	for _, f := range d.Next.Flights {
		c := f.Component
		if c == nil {
			continue
		}
		seen, _ := d.In.Observed(c.Machine)
		for _, i := range core.ImageChanges(c) {
			queue = slices.DeleteFunc(queue, func(q change) bool { return q.machine == c.Machine && q.component == i.Component })
			if semver.Compare(imagename.ReleaseOf(i.From), imagename.ReleaseOf(cmp.Or(seen.Config.Targets.Of(i.Component), i.To))) < 0 {
				left++
			}
		}
	}
	return left + len(queue)
}

// isRelease accepts an image ID, which the runtime reports for an image that was pulled by digest.
// The health check has then shown that the container started after its definition changed.
func isRelease(running, release string) bool {
	return strings.HasPrefix(running, "sha256:") || imagename.ReleaseOf(running) == release
}

func runningImages(seen core.Seen) render.Images {
	images := render.Images{Kubelet: seen.KubeletImage, Proxy: seen.ProxyImage}
	for _, pod := range seen.StaticPods {
		images = images.With(render.Component(pod.Name), pod.Image)
	}
	return images
}
