package machined

import (
	"context"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// NoCNI is the kubelet's message for a Node without a network plugin.
const NoCNI = "container runtime network not ready: cni plugin not initialized"

// cniConfigDir is where a CNI's pods install their config.
const cniConfigDir = "/etc/cni/net.d"

// providesCNI reports whether a cluster has a network plugin: Talos's Flannel, one from external
// manifests (which the simulator does not fetch), or a DaemonSet that mounts /etc/cni/net.d.
// A worker's config cannot tell, so p must be that of a control plane.
func providesCNI(ctx context.Context, p config.Provider, api kubernetes.Interface) bool {
	if p.K8sFlannelCNIConfig() != nil || len(p.K8sExternalManifestConfigs()) > 0 {
		return true
	}
	sets, err := api.AppsV1().DaemonSets("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return false
	}
	for _, set := range sets.Items {
		if slices.ContainsFunc(set.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool {
			return v.HostPath != nil && v.HostPath.Path == cniConfigDir
		}) {
			return true
		}
	}
	return false
}

// findCNI records a cluster's CNI for all of its machines. Like a CNI's config file, the record
// outlives the DaemonSet.
func (k *kubelet) findCNI(ctx context.Context, c *kubeClient, p config.Provider) {
	cluster := k.m.cfg.World.Kubernetes
	if p.Machine().Type().IsControlPlane() && !cluster.HasCNI(c.cluster) && providesCNI(ctx, p, c.talos) {
		cluster.InstallCNI(c.cluster)
	}
}

// HasCNI reports whether the machine's cluster has a network plugin.
func (m *Machine) HasCNI() bool {
	p := m.conf.current()
	return p != nil && m.cfg.World.Kubernetes.HasCNI(clusterID(p))
}
