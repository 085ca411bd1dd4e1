package machined

import (
	"bytes"
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"os"
	"slices"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/test/talossim/world"
)

// servingCert exists once the kubelet's request for a serving certificate has been approved.
const servingCert = "/var/lib/kubelet/pki/kubelet-server-current.pem"

func requestsServingCert(p config.Provider) bool {
	kubelet := p.K8sKubeletConfig()
	return slices.Contains(kubelet.ExtraArgs()["rotate-server-certificates"], "true") || kubelet.ExtraConfig()["serverTLSBootstrap"] == true
}

// hasServingCert reports whether the kubelet has a serving certificate from one of the CAs.
func (m *Machine) hasServingCert(cas []byte) bool {
	data, err := os.ReadFile(m.volumes.path(servingCert))
	return err == nil && issuedBy(data, cas)
}

func issuedBy(data, cas []byte) bool {
	pair, err := tls.X509KeyPair(data, data)
	if err == nil {
		_, err = pair.Leaf.Verify(stdx509.VerifyOptions{Roots: pool(cas), KeyUsages: []stdx509.ExtKeyUsage{stdx509.ExtKeyUsageAny}})
	}
	return err == nil
}

// verifiesKubelet reports whether Talos can read pod statuses from the kubelet. It verifies a signed
// certificate against the issuing CA only (controllers/k8s/kubelet_static_pod.go).
func (m *Machine) verifiesKubelet() bool {
	p := m.conf.current()
	return p == nil || !requestsServingCert(p) || m.hasServingCert(p.K8sAPIServerCAConfig().IssuingCA().Crt)
}

// renewServingCert discards a certificate whose CA was dropped (controllers/k8s/kubelet_service.go),
// and gets a new one if an approver can reach the API server.
func (k *kubelet) renewServingCert(ctx context.Context, c *kubeClient, p config.Provider) error {
	m := k.m
	if k.up.IsZero() || !requestsServingCert(p) {
		return nil
	}
	if p.Machine().Type().IsControlPlane() {
		if err := k.findApprover(ctx, c, p); err != nil {
			return err
		}
	}
	if m.hasServingCert(kubernetesCAs(p)) {
		return nil
	}
	file := m.volumes.path(servingCert)
	if err := os.RemoveAll(file); err != nil {
		return err
	}
	trusted := []byte(m.cfg.World.Kubernetes.Approver(c.cluster).Trusts)
	sign := m.cfg.World.Kubernetes.Signer(c.cluster, c.addr)
	if sign == nil || len(trusted) == 0 {
		return nil
	}
	csr, identity, err := x509.NewECDSACSRAndIdentity(x509.CommonName(kubeletUser+m.hostname()), x509.Organization(kubeletGroup))
	if err != nil {
		return err
	}
	cert, err := sign(ctx, bootstrapToken(p), csr.X509CertificateRequestPEM)
	// The CA that signs here also issued the API server's certificate, which the approver must trust.
	if data := append(bytes.Clone(cert), identity.Key...); err == nil && issuedBy(data, trusted) {
		return os.WriteFile(file, data, 0o600)
	}
	return err
}

// findApprover stands in for the pod of a Deployment whose name ends in "approver". When its template
// changes, it restarts with the CA that is published for pods.
func (k *kubelet) findApprover(ctx context.Context, c *kubeClient, p config.Provider) error {
	deployments, err := c.talos.AppsV1().Deployments(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	cluster := k.m.cfg.World.Kubernetes
	n := slices.IndexFunc(deployments.Items, func(d appsv1.Deployment) bool { return strings.HasSuffix(d.Name, "approver") })
	if n < 0 {
		cluster.SetApprover(c.cluster, world.Approver{})
		return nil
	}
	approver := world.Approver{Template: deployments.Items[n].Spec.Template.String(), Trusts: string(p.K8sAPIServerCAConfig().IssuingCA().Crt)}
	if cluster.Approver(c.cluster).Template == approver.Template {
		return nil
	}
	published, err := c.talos.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, "kube-root-ca.crt", metav1.GetOptions{})
	if err == nil {
		approver.Trusts = published.Data["ca.crt"]
	} else if !apierrors.IsNotFound(err) {
		return err
	}
	cluster.SetApprover(c.cluster, approver)
	return nil
}

// reportMirror copies the container status of a static pod into its mirror pod.
func (k *kubelet) reportMirror(ctx context.Context, c *kubeClient, pod *corev1.Pod) error {
	run := k.m.pods.pod(strings.TrimSuffix(pod.Name, "-"+pod.Spec.NodeName))
	if run == nil || run.uid != pod.Annotations[corev1.MirrorPodAnnotationKey] {
		return nil
	}
	next := pod.DeepCopy()
	// The JSON form has the precision that the API stores.
	next.Status.ContainerStatuses = nil
	err := convert(run.status(k.m.pace.Clock.Now()).ContainerStatuses, &next.Status.ContainerStatuses)
	if err != nil || equality.Semantic.DeepEqual(next.Status, pod.Status) {
		return err
	}
	_, err = c.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, next, metav1.UpdateOptions{})
	return err
}
