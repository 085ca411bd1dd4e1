package core

import (
	"iter"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// KubernetesComponents are in the order that Kubernetes's version skew policy requires.
var KubernetesComponents = []render.Component{render.APIServer, render.ControllerManager, render.Scheduler, render.Proxy, render.Kubelet}

// ImageChange is one of the images that a step of a Kubernetes upgrade changes.
type ImageChange struct {
	Component render.Component
	From, To  string
}

// ImageChanges returns the images of a step, with its leading component first.
func ImageChanges(c *clusterstate.ComponentUpgrade) []ImageChange {
	return xslices.Map(c.Images, func(i clusterstate.ImageChange) ImageChange {
		return ImageChange{Component: render.Component(i.Component), From: i.From, To: i.To}
	})
}

// DescribeImages names the components of a step.
func DescribeImages(c *clusterstate.ComponentUpgrade) string {
	if others := len(ImageChanges(c)) - 1; others > 0 {
		return c.Lead().Component + " and " + plural.Of(others, "other component", "other components")
	}
	return c.Lead().Component
}

// NewStep returns the record of a step. Only its first change may be the API server's.
func NewStep(in *Input, machine string, changes []ImageChange) clusterstate.ComponentUpgrade {
	c := clusterstate.ComponentUpgrade{Machine: machine, Since: in.Timestamp()}
	for n, change := range changes {
		if n == 0 || change.To != "" {
			c.Images = append(c.Images, clusterstate.ImageChange{Component: string(change.Component), From: change.From, To: change.To})
		}
	}
	return c
}

// ImagesOf yields each image that an ActSetImage changes.
func ImagesOf(a Action) iter.Seq2[render.Component, string] {
	return func(yield func(render.Component, string) bool) {
		if !yield(a.Component, a.Image) {
			return
		}
		for _, c := range KubernetesComponents {
			if image := a.With.Of(c); image != "" && !yield(c, image) {
				return
			}
		}
	}
}
