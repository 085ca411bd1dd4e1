// Package noderestriction describes what Kubernetes's NodeRestriction admission plugin forbids a
// worker to set on its own Node.
//
// Talos updates a worker's Node with the kubelet's credentials, and sends labels, annotations,
// taints and its cordon in one request. One forbidden entry therefore blocks all of them.
package noderestriction

import (
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
)

// kubeletLabels are the labels in Kubernetes's own domains that a kubelet may set.
var kubeletLabels = []string{
	"beta.kubernetes.io/arch",
	"beta.kubernetes.io/instance-type",
	"beta.kubernetes.io/os",
	"failure-domain.beta.kubernetes.io/region",
	"failure-domain.beta.kubernetes.io/zone",
	"kubernetes.io/arch",
	"kubernetes.io/hostname",
	"kubernetes.io/os",
	"topology.kubernetes.io/region",
	"topology.kubernetes.io/zone",
}

// AllowsLabel reports whether a worker may set the label on its own Node.
func AllowsLabel(key string) bool {
	prefix, _, prefixed := strings.Cut(key, "/")
	under := func(domain string) bool { return strings.HasSuffix("."+prefix, "."+domain) }
	if !prefixed || !under("kubernetes.io") && !under("k8s.io") {
		return true
	}
	return under("kubelet.kubernetes.io") || under("node.kubernetes.io") || slices.Contains(kubeletLabels, key)
}

// Forbidden returns the declared labels (KEY=VALUE) and taints (KEY=VALUE:EFFECT or KEY:EFFECT)
// that the machine cannot set itself, sorted. Control planes are not restricted.
func Forbidden(spec *schema.MachineSpec) []string {
	if spec.Role != schema.RoleWorker {
		return nil
	}
	var entries []string
	for key, value := range spec.Labels {
		if !AllowsLabel(key) {
			entries = append(entries, key+"="+value)
		}
	}
	for _, taint := range spec.Taints {
		entries = append(entries, strings.Replace(taint, "=:", ":", 1))
	}
	slices.Sort(entries)
	return entries
}
