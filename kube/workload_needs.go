package kube

import (
	"context"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// noteNeeds records the scheduler and the RuntimeClass that a pod or a template names.
func (r *workloadReader) noteNeeds(spec *corev1.PodSpec) {
	if !r.query.NewPods {
		return
	}
	r.view.Schedulers[clean(spec.SchedulerName)] = true
	if spec.RuntimeClassName != nil {
		r.runtimeClasses[*spec.RuntimeClassName] = true
	}
}

// readNeeds fills View.Services and View.Runtimes, once the pods and templates are read.
func (r *workloadReader) readNeeds(ctx context.Context) error {
	err := eachPage(ctx, r.Client, r.api.CoreV1().Services(metav1.NamespaceAll).List, metav1.ListOptions{}, func(page *corev1.ServiceList) {
		for _, service := range page.Items {
			for _, text := range service.Spec.ClusterIPs {
				if address, err := netip.ParseAddr(text); err == nil { // A headless Service has none.
					r.view.Services[address] = true
				}
			}
		}
	})
	if err != nil || len(r.runtimeClasses) == 0 {
		return failure("listing the cluster's Services", err)
	}
	err = eachPage(ctx, r.Client, r.api.NodeV1().RuntimeClasses().List, metav1.ListOptions{}, func(page *nodev1.RuntimeClassList) {
		for _, class := range page.Items {
			if r.runtimeClasses[class.Name] {
				r.view.Runtimes[clean(class.Handler)] = true
			}
		}
	})
	return failure("listing the cluster's RuntimeClasses", err)
}

// runtimeHandlers returns Node.Runtimes. The default handler has no name.
func runtimeHandlers(node *corev1.Node) (names []string) {
	for _, handler := range node.Status.RuntimeHandlers {
		if handler.Name != "" {
			names = append(names, clean(handler.Name))
		}
	}
	return names
}
