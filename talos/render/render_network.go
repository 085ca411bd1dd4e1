package render

import (
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/config"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// declareNetwork applies spec.network.cni and kubeProxy in the form that the contract uses.
func (r *renderer) declareNetwork(d *draft) {
	network, cluster := r.cluster.Spec.Network, d.main().ClusterConfig
	if network.CNI == "none" {
		d.remove(k8sconfig.KubeFlannelCNIConfig)
		if cluster.ClusterNetwork != nil {
			cluster.ClusterNetwork.CNI = &v1alpha1.CNIConfig{CNIName: "none"}
		}
	}
	if !network.DisablesKubeProxy() {
		return
	}
	// Only control planes have either form. Without the document, Talos would enable kube-proxy.
	if proxy := documentOf[*k8sconfig.KubeProxyConfigV1Alpha1](d); proxy != nil {
		proxy.ProxyEnabled = new(false)
	} else if legacy := cluster.ProxyConfig; legacy != nil { //nolint:staticcheck // contracts before v1.14 use it
		legacy.Disabled = new(true)
	}
}

// checkKubeProxy refuses patches that contradict spec.network.kubeProxy, because the agent acts on
// the field.
func (r *renderer) checkKubeProxy(patched config.Provider) error {
	declared := r.cluster.Spec.Network.KubeProxy
	if declared == nil || patched.Machine() == nil || !patched.Machine().Type().IsControlPlane() {
		return nil
	}
	var problem string
	switch enabled := KubeProxyEnabled(patched); {
	case *declared && !enabled:
		problem = "kubeProxy is true, but a patch disables kube-proxy; remove one of them"
	case !*declared && enabled:
		problem = "kubeProxy is false, but a patch enables kube-proxy; remove one of them"
	case !*declared && patched.K8sFlannelCNIConfig() != nil:
		problem = "kubeProxy is false, but a patch enables Flannel, which needs kube-proxy; remove one of them"
	default:
		return nil
	}
	return at(r.cluster.Source, "spec.network.kubeProxy", errors.New(problem))
}

// KubeProxyEnabled reports whether a control plane's config renders the kube-proxy manifest.
func KubeProxyEnabled(provider config.Provider) bool {
	proxy := provider.K8sProxyConfig()
	return proxy != nil && proxy.Enabled()
}
