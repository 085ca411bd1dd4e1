package acceptance

import (
	"context"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// rotate rotates a CA and issues new credentials. check runs as soon as the operation has completed.
func (c *cluster) rotate(t *testing.T, authority string, check func()) {
	boots := c.bootIDs(t)
	c.ichor(t, "secrets", "rotate", authority, "--fleet", "fleet", "--cluster", clusterName)
	c.push(t, "Add the next "+authority+" CA")
	c.awaitReady(t)
	c.operate(t, "run-op", "ca-rotation", "--cluster", clusterName, "--confirm", clusterName)
	c.connect(t, authority)
	c.requireHealthy(t)
	check()
	c.ichor(t, append([]string{"secrets", "rotate", "--finish", "--fleet", "fleet", "--cluster", clusterName}, c.stateFlags()...)...)
	c.push(t, "Finish the rotation")
	c.awaitReady(t)
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}

func (c *cluster) rotateTalosCA(t *testing.T) {
	old, err := clientconfig.FromString(c.read(t, "talosconfig"))
	require.NoError(t, err)
	c.rotate(t, "talos", func() {
		// The old client trusts the new server, so that only the server can refuse.
		current, err := clientconfig.FromString(c.read(t, "talosconfig"))
		require.NoError(t, err)
		old.Contexts[old.Context].CA = current.Contexts[current.Context].CA
		for _, m := range c.machines {
			// With TLS 1.3, a refused client may see a broken pipe before the server's alert.
			c.await(t, m.name+" to refuse the old certificate", func(ctx context.Context) error {
				talos, err := m.dial(ctx, client.WithConfig(old))
				require.NoError(t, err)
				defer talos.Close()
				_, err = talos.Version(ctx)
				require.Error(t, err, "%s accepts the old certificate", m.name)
				if strings.Contains(err.Error(), "remote error: tls:") {
					return nil
				}
				return err
			})
		}
	})
}

func (c *cluster) rotateKubernetesCA(t *testing.T) {
	old, cni := c.machines[0].kubeconfig, c.cniPods(t)
	c.rotate(t, "kubernetes", func() {
		for _, m := range c.controlPlanes() {
			revoked := rest.CopyConfig(m.kubeconfig)
			revoked.CertData, revoked.KeyData = old.CertData, old.KeyData
			api, err := kubernetes.NewForConfig(revoked)
			require.NoError(t, err)
			_, err = api.CoreV1().Nodes().List(call(t), metav1.ListOptions{})
			require.True(t, apierrors.IsUnauthorized(err), "%s must refuse the old certificate: %v", m.name, err)
		}
		oldCA, _ := pem.Decode(old.CAData)
		c.revokedCA = string(pem.EncodeToMemory(oldCA))
		c.requireCARevoked(t)
		for _, uid := range c.cniPods(t) {
			require.NotContains(t, cni, uid, "a CNI pod still trusts the old CA")
		}
		require.NoError(t, c.servingCertificates(call(t)))
	})
}

// requireCARevoked checks the client CAs of the controller manager and the scheduler, if the
// Kubernetes CA was rotated. Their own ports listen on localhost only.
func (c *cluster) requireCARevoked(t *testing.T) {
	if c.revokedCA == "" {
		return
	}
	published, err := c.machines[0].kube.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(call(t), "extension-apiserver-authentication", metav1.GetOptions{})
	require.NoError(t, err)
	require.Contains(t, published.Data["client-ca-file"], "CERTIFICATE")
	require.NotContains(t, published.Data["client-ca-file"], c.revokedCA)
}

// cniPods identifies the pods that install a CNI config and are not terminating.
func (c *cluster) cniPods(t *testing.T) (ids []string) {
	pods, err := c.machines[0].kube.CoreV1().Pods(metav1.NamespaceAll).List(call(t), metav1.ListOptions{})
	require.NoError(t, err)
	for _, pod := range pods.Items {
		if pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
			return v.HostPath != nil && strings.HasPrefix(v.HostPath.Path, "/etc/cni/net.d")
		}) {
			ids = append(ids, fmt.Sprint(pod.Name, "/", pod.UID))
		}
	}
	require.NotEmpty(t, ids, "no pod mounts /etc/cni/net.d")
	return ids
}
