package workload

import (
	"strings"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// Placement is what a pod requires of a Node's labels and taints.
type Placement struct {
	affinity    nodeaffinity.RequiredNodeAffinity
	tolerations []corev1.Toleration
}

// PlacementOf reads a pod's node selector, required node affinity and tolerations.
func PlacementOf(spec corev1.PodSpec) Placement {
	return Placement{
		affinity:    nodeaffinity.NewRequiredNodeAffinity(spec.NodeSelector, spec.Affinity),
		tolerations: spec.Tolerations,
	}
}

// Host is a Node's name, labels and taints.
type Host struct{ node *corev1.Node }

// NewHost takes labels as KEY=VALUE, and taints as KEY=VALUE:EFFECT or KEY:EFFECT.
func NewHost(name string, metadata []string) Host {
	node := &corev1.Node{}
	node.Name = name
	node.Labels = map[string]string{}
	for _, entry := range metadata {
		pair, effect, isTaint := strings.Cut(entry, ":")
		key, value, _ := strings.Cut(pair, "=")
		if isTaint {
			node.Spec.Taints = append(node.Spec.Taints, corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffect(effect)})
		} else {
			node.Labels[key] = value
		}
	}
	return Host{node}
}

// Permits reports whether the pod may be scheduled to a host once that is Ready and uncordoned.
func (p Placement) Permits(h Host) bool {
	matches, _ := p.affinity.Match(h.node) // As in the scheduler, an invalid term matches nothing.
	if !matches {
		return false
	}
	_, repelled := scheduling.FindMatchingUntoleratedTaint(logr.Discard(), h.node.Spec.Taints, p.tolerations, repelsLastingly, true)
	return !repelled
}

func repelsLastingly(taint *corev1.Taint) bool {
	if strings.HasPrefix(taint.Key, "node.kubernetes.io/") {
		return false // Kubernetes sets these for a condition or a cordon.
	}
	return taint.Effect != corev1.TaintEffectPreferNoSchedule
}
