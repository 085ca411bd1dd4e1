package kube

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/internal/helper/fact"
)

// The system workloads are those that the cluster needs to work after a change of its CA:
// kube-proxy, the CNI, CoreDNS and the approvers of kubelet serving certificates. The CNI and the
// approvers have many names, so they are found by what they do.

// systemWorkloads returns references to the system DaemonSets and Deployments.
func (c *Client) systemWorkloads(ctx context.Context) (daemonSets, deployments []*unstructured.Unstructured, err error) {
	accounts, err := c.approverAccounts(ctx)
	if err != nil {
		return nil, nil, failure("finding the approvers of kubelet serving certificates", err)
	}
	approves := func(namespace string, pod corev1.PodSpec) bool {
		return slices.Contains(accounts, types.NamespacedName{Namespace: namespace, Name: cmp.Or(pod.ServiceAccountName, "default")})
	}
	daemonSets, err = pages(ctx, c, c.api.AppsV1().DaemonSets(metav1.NamespaceAll).List, metav1.ListOptions{},
		func(page *appsv1.DaemonSetList) (found []*unstructured.Unstructured) {
			for _, d := range page.Items {
				known := d.Namespace == metav1.NamespaceSystem && slices.Contains(agentDaemonSets(), d.Name)
				if pod := d.Spec.Template.Spec; known || slices.ContainsFunc(pod.Volumes, holdsCNIConfig) || approves(d.Namespace, pod) {
					found = append(found, workloadReference("DaemonSet", d.ObjectMeta))
				}
			}
			return found
		})
	if err != nil {
		return nil, nil, failure("listing DaemonSets", err)
	}
	deployments, err = pages(ctx, c, c.api.AppsV1().Deployments(metav1.NamespaceAll).List, metav1.ListOptions{},
		func(page *appsv1.DeploymentList) (found []*unstructured.Unstructured) {
			for _, d := range page.Items {
				if d.Name == "cilium-operator" || d.Name == "coredns" && d.Namespace == metav1.NamespaceSystem || approves(d.Namespace, d.Spec.Template.Spec) {
					found = append(found, workloadReference("Deployment", d.ObjectMeta))
				}
			}
			return found
		})
	return daemonSets, deployments, failure("listing Deployments", err)
}

func workloadReference(kind string, meta metav1.ObjectMeta) *unstructured.Unstructured {
	o := &unstructured.Unstructured{}
	o.SetGroupVersionKind(appsv1.SchemeGroupVersion.WithKind(kind))
	o.SetNamespace(meta.Namespace)
	o.SetName(meta.Name)
	return o
}

func holdsCNIConfig(volume corev1.Volume) bool {
	return volume.HostPath != nil && strings.HasPrefix(path.Clean(volume.HostPath.Path)+"/", "/etc/cni/")
}

// approverAccounts returns the service accounts that may approve kubelet serving certificates.
func (c *Client) approverAccounts(ctx context.Context) ([]types.NamespacedName, error) {
	roles, err := pages(ctx, c, c.api.RbacV1().ClusterRoles().List, metav1.ListOptions{},
		func(page *rbacv1.ClusterRoleList) (names []string) {
			for _, role := range page.Items {
				if slices.ContainsFunc(role.Rules, approvesServingCertificates) {
					names = append(names, role.Name)
				}
			}
			return names
		})
	if err != nil || len(roles) == 0 {
		return nil, err
	}
	subjects, err := pages(ctx, c, c.api.RbacV1().ClusterRoleBindings().List, metav1.ListOptions{},
		func(page *rbacv1.ClusterRoleBindingList) (bound [][]rbacv1.Subject) {
			for _, binding := range page.Items {
				if slices.Contains(roles, binding.RoleRef.Name) {
					bound = append(bound, binding.Subjects)
				}
			}
			return bound
		})
	var accounts []types.NamespacedName
	for _, subject := range slices.Concat(subjects...) {
		if subject.Kind == rbacv1.ServiceAccountKind {
			accounts = append(accounts, types.NamespacedName{Namespace: subject.Namespace, Name: subject.Name})
		}
	}
	return accounts, err
}

// approvesServingCertificates ignores wildcard rules, which would match every cluster administrator.
func approvesServingCertificates(rule rbacv1.PolicyRule) bool {
	return slices.Contains(rule.APIGroups, certificatesv1.GroupName) && slices.Contains(rule.Resources, "signers") && slices.Contains(rule.Verbs, "approve") &&
		(len(rule.ResourceNames) == 0 || slices.Contains(rule.ResourceNames, certificatesv1.KubeletServingSignerName) || slices.Contains(rule.ResourceNames, "kubernetes.io/*"))
}

// replaceOutdatedPod deletes one pod of a DaemonSet that has not been restarted for a CA, if its
// controller will not. Pods on nodes that are down use up maxUnavailable and stall the rollout.
func (c *Client) replaceOutdatedPod(ctx context.Context, reference *unstructured.Unstructured, ca string) error {
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return err
	}
	down := func(name string) bool {
		return slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && n.Ready == fact.Unknown })
	}
	call, cancel := c.call(ctx)
	defer cancel()
	set, err := c.api.AppsV1().DaemonSets(reference.GetNamespace()).Get(call, reference.GetName(), metav1.GetOptions{})
	if err != nil || set.Status.ObservedGeneration != set.Generation || !slices.ContainsFunc(nodes, func(n Node) bool { return n.Ready == fact.Unknown }) {
		return err
	}
	api := c.api.CoreV1().Pods(set.Namespace)
	pods, err := pages(ctx, c, api.List,
		metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)}, podItems)
	if err != nil {
		return err
	}
	pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return !metav1.IsControlledBy(&pod, set) })
	if len(pods) < int(set.Status.DesiredNumberScheduled) {
		return nil // A replacement is about to be created.
	}
	pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return down(targetNode(&pod)) })
	outdated := slices.IndexFunc(pods, func(pod corev1.Pod) bool { return pod.Annotations[annotationCA] != ca })
	if outdated < 0 || slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return !agentOf(&pod, set.Name).Ready }) {
		return nil
	}
	return api.Delete(call, pods[outdated].Name, *metav1.NewPreconditionDeleteOptions(string(pods[outdated].UID)))
}

// targetNode returns the node of a DaemonSet's pod, which its affinity names until it is scheduled.
func targetNode(pod *corev1.Pod) string {
	if a := pod.Spec.Affinity; pod.Spec.NodeName == "" && a != nil && a.NodeAffinity != nil && a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution != nil {
		for _, term := range a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
			for _, field := range term.MatchFields {
				if field.Key == metav1.ObjectNameField && len(field.Values) == 1 {
					return field.Values[0]
				}
			}
		}
	}
	return pod.Spec.NodeName
}
