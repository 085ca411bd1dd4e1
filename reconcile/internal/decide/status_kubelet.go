package decide

import (
	"fmt"
	"time"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/talos"
)

const conditionKubeletCertificate = "KubeletCertificateExpiring"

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
