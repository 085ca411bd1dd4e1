package harness

import (
	"sync"
	"testing"
	"time"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
)

// OutliveRotations prepares the harness's controllers and kubelets for a Kubernetes CA that does
// not exist yet. They get a CA of their own, and do not verify the API servers on loopback.
func (s *Secrets) OutliveRotations(t testing.TB) {
	t.Helper()
	own, err := siderox509.NewSelfSignedCertificateAuthority(siderox509.ECDSA(true), siderox509.Organization("harness"),
		siderox509.NotAfter(time.Now().Add(48*time.Hour)))
	require.NoError(t, err)
	s.bundle.Certs.K8s, s.unverified = siderox509.NewCertificateAndKeyFromCertificateAuthority(own), true
}

// PublishIssuingCA stands in for the controller manager that publishes the CA for the pods of
// kube-system. The control plane whose API server started last counts as the leader.
func (s *Simulated) PublishIssuingCA(t testing.TB) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(time.Second) {
			if ca, known := s.issuing.Load().(string); known {
				published := applycorev1.ConfigMap("kube-root-ca.crt", metav1.NamespaceSystem).WithData(map[string]string{"ca.crt": ca})
				// The API may be away; the next round tries again.
				_, _ = s.API.CoreV1().ConfigMaps(metav1.NamespaceSystem).Apply(ctx, published, metav1.ApplyOptions{FieldManager: "harness", Force: true})
			}
		}
	})
}
