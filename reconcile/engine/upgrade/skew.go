package upgrade

import (
	"cmp"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// maxLag is how many minor versions Kubernetes's version skew policy lets a component be behind
// an API server. None may be ahead of one: through KubePrism, each can reach every API server.
var maxLag = map[render.Component]int{render.ControllerManager: 1, render.Scheduler: 1, render.Proxy: 3, render.Kubelet: 3}

// releaseOn returns the release of a component on a machine, or "" if it is disabled or unknown.
func releaseOn(d *steps.Decision, name string, c render.Component) string {
	seen, _ := d.In.Observed(name)
	switch memory := d.Next.Machines[name]; {
	case memory.Removed:
	case c == render.APIServer || c == render.Kubelet:
		return cmp.Or(imagename.ReleaseOf(seen.Config.Images.Of(c)), memory.Kubernetes)
	case seen.Config.Targets.Of(c) != "":
		return imagename.ReleaseOf(seen.Config.Images.Of(c))
	}
	return ""
}

// olderAPIServer returns a control plane whose API server is a minor version behind the image,
// or "". It skips the machine named by except.
func olderAPIServer(d *steps.Decision, image, except string) string {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if name == except || !d.Etcd.Holds(name) {
			continue
		}
		if running := minor(releaseOn(d, name, render.APIServer)); running != 0 && running < minor(imagename.ReleaseOf(image)) {
			return name
		}
	}
	return ""
}

// tooOldFor reports whether a step would move an API server too far ahead of a machine's component.
func tooOldFor(d *steps.Decision, step change, name string, c render.Component) bool {
	running, to := minor(releaseOn(d, name, c)), minor(imagename.ReleaseOf(step.image))
	return step.component == render.APIServer && c != render.APIServer && running != 0 &&
		to > running+maxLag[c] && to > minor(releaseOn(d, step.machine, render.APIServer))
}

// skewObjection checks the next step against the components that the upgrade leaves behind.
func skewObjection(d *steps.Decision, next change) core.Verdict {
	to := imagename.ReleaseOf(next.image)
	if name := olderAPIServer(d, next.image, ""); name != "" && next.component != render.APIServer {
		return core.Verdictf("VersionGap", "%s %s would be newer than the API server on %s (%s)",
			next.component, to, name, releaseOn(d, name, render.APIServer)).With(remedy.Edit("update the patch that sets its image"))
	}
	for _, m := range d.In.Cluster.Machines {
		for _, c := range core.KubernetesComponents {
			if name := m.Metadata.Name; tooOldFor(d, next, name, c) {
				return core.Verdictf("VersionGap", "%s on %s is at %s, too old for Kubernetes %s", c, name, releaseOn(d, name, c), to).
					With(remedy.Edit("raise it to a v1.%d release first, with the patch that sets its image or with kubernetesVersion, or remove that machine",
						minor(to)-1))
			}
		}
	}
	return outsideSkewObjection(d, next)
}

// outsideSkewObjection protects the Ready kubelets that Ichor does not upgrade.
func outsideSkewObjection(d *steps.Decision, next change) core.Verdict {
	to := imagename.ReleaseOf(next.image)
	if next.component != render.APIServer || minor(to) <= minor(releaseOn(d, next.machine, render.APIServer)) {
		return core.Verdict{}
	}
	for _, node := range core.NodesOutsideGit(d.In, d.In.ListedNodes()) {
		running := minor(node.KubeletVersion)
		if node.Ready == fact.Yes && running != 0 && minor(to) > running+maxLag[render.Kubelet] {
			return core.Verdictf("VersionGap", "the Node %s is not in Git, and its kubelet %s is too old for Kubernetes %s", node.Name, node.KubeletVersion, to).
				With(remedy.Do("upgrade or replace it first"))
		}
	}
	return core.Verdict{}
}

// laggardsFirst moves to the front the steps that the next API server would otherwise wait for.
func laggardsFirst(d *steps.Decision, queue []change) []change {
	var first, rest []change
	for _, c := range queue {
		if c.image != "" && tooOldFor(d, queue[0], c.machine, c.component) && olderAPIServer(d, c.image, "") == "" {
			first = append(first, c)
		} else {
			rest = append(rest, c)
		}
	}
	return append(first, rest...)
}

// companions returns the other steps of the first machine that the skew policy lets join the first step.
func companions(d *steps.Decision, queue []change) (joined []change) {
	next := queue[0]
	for _, c := range queue[1:] {
		if c.machine != next.machine || c.component == render.APIServer || c.image == "" {
			continue
		}
		raised := "" // The machine whose API server the step itself raises far enough.
		if next.component == render.APIServer && minor(imagename.ReleaseOf(c.image)) <= minor(imagename.ReleaseOf(next.image)) {
			raised = next.machine
		}
		if olderAPIServer(d, c.image, raised) == "" {
			joined = append(joined, c)
		}
	}
	return joined
}
