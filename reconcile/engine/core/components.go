package core

import (
	"iter"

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

// ImageChanges returns the images of a step, with its own component first.
func ImageChanges(c *clusterstate.ComponentUpgrade) []ImageChange {
	changes := []ImageChange{{render.Component(c.Component), c.From, c.To}}
	for _, component := range KubernetesComponents[1:] {
		if from, to := companion(c, component); *to != "" {
			changes = append(changes, ImageChange{component, *from, *to})
		}
	}
	return changes
}

// DescribeImages names the components of a step.
func DescribeImages(c *clusterstate.ComponentUpgrade) string {
	if others := len(ImageChanges(c)) - 1; others > 0 {
		return c.Component + " and " + plural.Of(others, "other component", "other components")
	}
	return c.Component
}

// NewStep returns the record of a step. Only its first change may be the API server's.
func NewStep(in *Input, machine string, changes []ImageChange) clusterstate.ComponentUpgrade {
	first := changes[0]
	c := clusterstate.ComponentUpgrade{Machine: machine, Component: string(first.Component), From: first.From, To: first.To, Since: in.Timestamp()}
	for _, change := range changes[1:] {
		from, to := companion(&c, change.Component)
		*from, *to = change.From, change.To
	}
	return c
}

func companion(c *clusterstate.ComponentUpgrade, component render.Component) (from, to *string) {
	switch component {
	case render.ControllerManager:
		return &c.ControllerManagerFrom, &c.ControllerManagerTo
	case render.Scheduler:
		return &c.SchedulerFrom, &c.SchedulerTo
	case render.Proxy:
		return &c.ProxyFrom, &c.ProxyTo
	}
	return &c.KubeletFrom, &c.KubeletTo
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
