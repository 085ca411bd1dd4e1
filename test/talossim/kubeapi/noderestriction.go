package kubeapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// restrictNode applies the NodeRestriction admission plugin to a kubelet's write of its Node: taints
// can be set only at registration, and reserved labels never. old is nil for a registration.
func restrictNode(req *request, old, next object) error {
	node, ok := next.(*corev1.Node)
	if !ok || !slices.Contains(req.caller.groups, nodesGroup) {
		return nil
	}
	forbid := func(reason string) error {
		return apierrors.NewForbidden(req.resource.groupResource(), node.Name, refusal(reason))
	}
	before, ok := old.(*corev1.Node)
	if !ok {
		if names := reservedChanges(nil, node.Labels); names != "" {
			return forbid(fmt.Sprintf("node %q is not allowed to set the following labels: %s", node.Name, names))
		}
		return nil
	}
	if !equality.Semantic.DeepEqual(before.Spec.Taints, node.Spec.Taints) {
		return forbid(fmt.Sprintf("node %q is not allowed to modify taints", node.Name))
	}
	if names := reservedChanges(before.Labels, node.Labels); names != "" {
		return forbid("is not allowed to modify labels: " + names)
	}
	return nil
}

// reservedChanges lists the reserved labels that were added, changed or removed.
func reservedChanges(before, after map[string]string) string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	names = slices.DeleteFunc(names, func(name string) bool {
		old, had := before[name]
		value, has := after[name]
		return had == has && old == value || !reservedLabel(name)
	})
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// reservedLabel reports whether a label belongs to Kubernetes and is not one that a kubelet may set.
func reservedLabel(name string) bool {
	switch name {
	case corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable, corev1.LabelInstanceType,
		corev1.LabelTopologyZone, corev1.LabelTopologyRegion,
		corev1.LabelFailureDomainBetaZone, corev1.LabelFailureDomainBetaRegion,
		"beta.kubernetes.io/os", "beta.kubernetes.io/arch":
		return false
	}
	prefix, _, found := strings.Cut(name, "/")
	under := func(domain string) bool { return found && strings.HasSuffix("."+prefix, "."+domain) }
	return (under("kubernetes.io") || under("k8s.io")) &&
		!under(corev1.LabelNamespaceSuffixKubelet) && !under(corev1.LabelNamespaceSuffixNode)
}
