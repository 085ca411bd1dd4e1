package verdicts

import (
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

const (
	conditionKubeletCertificate = "KubeletCertificateExpiring"
	conditionKubeletUnreachable = "KubeletUnreachable"
)

// kubeletGrace is the time that a new kubelet has to get its serving certificate.
const kubeletGrace = 5 * time.Minute

// kubeletCertificateAge is the age at which a kubelet's one-year serving certificate is reported.
const kubeletCertificateAge = 330 * 24 * time.Hour

// kubeletCertificateCondition reports a self-signed serving certificate that will expire. Talos
// replaces it only when the kubelet restarts.
func kubeletCertificateCondition(in *core.Input, name string, seen core.Seen) diag.Message {
	kubelet, _ := talos.ServiceNamed(seen.Services, health.Kubelet)
	if kubelet.Started.IsZero() || in.Now.Sub(kubelet.Started) < kubeletCertificateAge {
		return diag.None
	}
	if seen.Active != nil && seen.Active.K8sKubeletConfig() != nil {
		if k := seen.Active.K8sKubeletConfig(); k.ExtraConfig()["serverTLSBootstrap"] == true || fmt.Sprint(k.ExtraArgs()["rotate-server-certificates"]) == "[true]" {
			return diag.None
		}
	}
	return diag.Newf("the kubelet has run since %s, and its self-signed serving certificate expires a year after that",
		kubelet.Started.UTC().Format(time.DateOnly)).With(remedy.Run("ichor node restart-service %s kubelet", name))
}

// kubeletPathCondition reports a kubelet that the API server cannot reach, on a machine that has no
// other problem. known is false if the last condition should remain.
func kubeletPathCondition(in *core.Input, name string, seen core.Seen) (message diag.Message, known bool) {
	kubelet, _ := talos.ServiceNamed(seen.Services, health.Kubelet)
	if !core.RunsReady(seen) || in.Now.Sub(kubelet.Started).Abs() < kubeletGrace {
		return diag.None, true
	}
	const effect = "so the logs of its pods cannot be read"
	if seen.ServingCertificate == fact.No {
		return diag.New("the kubelet has no serving certificate, "+effect).With(
			remedy.Do("install an approver for kubelet serving certificates"), remedy.Run("kubectl get csr").When("to find its request").Then(remedy.Do("approve that"))), true
	}
	if in.Outside() == nil {
		return diag.None, false
	}
	path := in.Outside().Kubelets[name]
	if path.Works != fact.No || path.New {
		return diag.None, path.Works == fact.Yes
	}
	unreachable := diag.Newf("the API server cannot reach the kubelet (%s), %s", Stable(path.Problem), effect)
	if !strings.Contains(path.Problem, "timed out") && !strings.Contains(path.Problem, "timeout") { // A firewall gives no reply.
		return unreachable.With(remedy.Run("ichor node logs %s kubelet", name)), true
	}
	return unreachable.With(remedy.Edit("let the control planes connect to port 10250 in the firewall")), true
}
