package machined

import (
	"runtime"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KubeletVersion returns the version that the kubelet last started with, or "".
func (m *Machine) KubeletVersion() string {
	version, _ := m.kubelet.version.Load().(string)
	return version
}

// isReady says whether a node's Ready condition is true.
func isReady(node *corev1.Node) bool {
	i := slices.IndexFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == corev1.NodeReady })
	return i >= 0 && node.Status.Conditions[i].Status == corev1.ConditionTrue
}

// newNode is the node as the kubelet registers it.
func (k *kubelet) newNode(p config.Provider) *corev1.Node {
	name := k.m.hostname()
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{
		Name: name, Labels: map[string]string{corev1.LabelHostname: name, corev1.LabelOSStable: "linux", corev1.LabelArchStable: runtime.GOARCH},
	}}
	node.Spec.Taints = registrationTaints(p)
	return k.withStatus(node, false)
}

// withStatus is the node with what the kubelet reports about it.
func (k *kubelet) withStatus(node *corev1.Node, ready bool) *corev1.Node {
	m := k.m
	next := node.DeepCopy()
	version := m.KubeletVersion()
	next.Status.NodeInfo = corev1.NodeSystemInfo{
		BootID: m.bootID, SystemUUID: m.cfg.UUID, MachineID: strings.ReplaceAll(m.cfg.UUID, "-", ""), OSImage: "Talos (" + m.release.Version + ")",
		KubeletVersion: version, OperatingSystem: "linux", Architecture: runtime.GOARCH,
	}
	next.Status.Addresses = []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: m.cfg.Address.String()}, {Type: corev1.NodeHostName, Address: m.hostname()},
	}
	now := metav1.NewTime(m.pace.Clock.Now()).Rfc3339Copy()
	condition := corev1.NodeCondition{
		Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: now, LastTransitionTime: now,
		Reason: "KubeletReady", Message: "kubelet is posting ready status",
	}
	if !m.HasCNI() {
		condition.Status, condition.Reason, condition.Message = corev1.ConditionFalse, "KubeletNotReady", NoCNI
	} else if !ready {
		condition.Status, condition.Reason = corev1.ConditionFalse, "KubeletNotReady"
		condition.Message = "container runtime status check may not have completed yet"
	}
	next.Status.Conditions = slices.DeleteFunc(next.Status.Conditions, func(c corev1.NodeCondition) bool {
		if c.Type == corev1.NodeReady && c.Status == condition.Status {
			condition.LastTransitionTime = c.LastTransitionTime
		}
		return c.Type == corev1.NodeReady
	})
	next.Status.Conditions = append(next.Status.Conditions, condition)
	return next
}

// registrationTaints returns the taints that the kubelet registers its Node with.
func registrationTaints(p config.Provider) []corev1.Taint {
	var taints []corev1.Taint
	kubelet := p.K8sKubeletConfig()
	if values := kubelet.ExtraArgs()["register-with-taints"]; len(values) > 0 {
		for text := range strings.SplitSeq(values[len(values)-1], ",") {
			pair, effect, _ := strings.Cut(text, ":")
			key, value, _ := strings.Cut(pair, "=")
			taints = append(taints, corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffect(effect)})
		}
		return taints
	}
	_ = convert(kubelet.ExtraConfig()["registerWithTaints"], &taints) // extraConfig is not validated
	if _, set := taintsByKey(taints)[constants.LabelNodeRoleControlPlane]; set {
		return taints
	}
	return append(taints, controlPlaneTaints(p)...)
}
