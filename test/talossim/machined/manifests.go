package machined

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/netip"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeobject "k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/test/talossim/kubeapi"
)

// publishManifests publishes a subset of Talos's bootstrap manifests, and the inline ones.
func (m *Machine) publishManifests(p config.Provider) {
	if !m.conf.machineType().IsControlPlane() {
		return
	}
	token := p.Cluster().Token()
	texts := map[string]string{"00-kubelet-bootstrapping-token": fmt.Sprintf(tokenManifest, token.ID(),
		base64.StdEncoding.EncodeToString([]byte(token.Secret())))}
	server := p.K8sClusterConfig().ClusterEndpoint().String()
	if prism := p.K8sKubePrismConfig(); prism != nil {
		server = fmt.Sprint("https://127.0.0.1:", prism.Port())
	}
	texts["11-kube-config-in-cluster"] = fmt.Sprintf(kubeconfigManifest, server)
	if proxy := p.K8sProxyConfig(); proxy.Enabled() {
		texts["10-kube-proxy"] = fmt.Sprintf(workloadManifest, "DaemonSet", "kube-proxy", proxy.Image())
		if proxy.UseConfigFile() {
			settings := fmt.Sprint(proxy.Mode(), proxy.Config())
			checksum := sha256.Sum256([]byte(settings))
			texts["10-kube-proxy"] = fmt.Sprintf(proxyManifest, checksum[:8], settings, proxy.Image())
		}
	}
	if dns := p.K8sCoreDNSConfig(); dns.Enabled() {
		image := strings.Replace(dns.Image(), constants.DefaultCoreDNSVersion, m.coreDNSVersion(), 1)
		texts["11-core-dns"] = fmt.Sprintf(workloadManifest, "Deployment", "coredns", image)
	}
	for _, inline := range p.K8sInlineManifestConfigs() {
		texts["99-"+inline.Name()] = inline.Contents()
	}
	published := map[string]bool{}
	for id, text := range texts {
		r := k8s.NewManifest(k8s.ControlPlaneNamespaceName, id)
		for decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(text)); ; {
			var object map[string]any
			if decoder.Decode(&object) != nil {
				break
			}
			if object["kind"] != nil {
				r.TypedSpec().Items = append(r.TypedSpec().Items, k8s.SingleManifest{Object: object})
			}
		}
		m.put(r)
		published[id] = true
	}
	prune(m, k8s.NewManifest(k8s.ControlPlaneNamespaceName, ""), published)
	m.kube.manifestsDue.Store(true)
}

const tokenManifest = `
apiVersion: v1
kind: Secret
metadata: {name: bootstrap-token-%s, namespace: kube-system}
type: bootstrap.kubernetes.io/token
data: {token-secret: %q}`

const kubeconfigManifest = `
apiVersion: v1
kind: ConfigMap
metadata: {name: kubeconfig-in-cluster, namespace: kube-system}
data: {kubeconfig: "server: %s"}`

const workloadManifest = `
apiVersion: apps/v1
kind: %[1]s
metadata: {name: %[2]s, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: %[2]s}}
  template:
    metadata: {labels: {k8s-app: %[2]s}}
    spec: {containers: [{name: %[2]s, image: %[3]q}]}`

// proxyManifest names its ConfigMap after the content, so each change leaves the previous one behind.
const proxyManifest = `
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kube-proxy, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: kube-proxy}}
  template:
    metadata: {labels: {k8s-app: kube-proxy}}
    spec:
      containers: [{name: kube-proxy, image: %[3]q}]
      volumes: [{name: config, configMap: {name: kube-proxy-config-%[1]x}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kube-proxy-config-%[1]x, namespace: kube-system}
data: {config.conf: %[2]q}`

func (m *Machine) coreDNSVersion() string {
	switch {
	case m.atLeast("v1.14"):
		return constants.DefaultCoreDNSVersion
	case m.atLeast("v1.12"):
		return "v1.14.2"
	}
	return "v1.12.4"
}

// createManifests creates the missing objects after each boot and config change. Like Talos, it
// never updates or deletes any, and from v1.13 skips those in its inventory.
func (m *Machine) createManifests(ctx context.Context) {
	for !m.cfg.ForeignKubernetes && m.pace.wait(ctx, max(m.pace.Of(settlePeriod), askFloor)) == nil {
		if !m.etcd.isHealthy() || !m.KubeletUp() || !m.kube.manifestsDue.Swap(false) {
			continue
		}
		if err := m.kubelet.ask(ctx, func(c *kubeClient) error { return m.createMissing(ctx, c.talos) }); err != nil {
			m.log.Debug("creating the manifests' objects", "err", err)
			m.kube.manifestsDue.Store(true)
		}
	}
}

func (m *Machine) createMissing(ctx context.Context, c *kubeClient) error {
	manifests, err := safe.StateListAll[*k8s.Manifest](ctx, m.st)
	if err != nil {
		return err
	}
	if _, err := c.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{}); err != nil {
		return err
	}
	client, err := dynamic.NewForConfigAndClient(&rest.Config{Host: "https://" + netip.AddrPortFrom(c.addr, kubeapi.Port).String(), QPS: -1}, c.http)
	if err != nil {
		return err
	}
	inventory := map[string]string{}
	if m.atLeast("v1.13") {
		applied, err := c.CoreV1().ConfigMaps(constants.KubernetesInventoryNamespace).Get(ctx, constants.KubernetesBootstrapManifestsInventoryName, metav1.GetOptions{})
		if err == nil {
			maps.Copy(inventory, applied.Data)
		} else if !apierrors.IsNotFound(err) {
			return err
		}
	}
	for manifest := range manifests.All() {
		for _, item := range manifest.TypedSpec().Items {
			object := &kubeobject.Unstructured{Object: item.Object}
			kind, name := object.GroupVersionKind(), object.GetName()
			key := strings.Join([]string{object.GetNamespace(), name, kind.Group, kind.Kind}, "_")
			if _, applied := inventory[key]; applied {
				continue
			}
			plural, _ := meta.UnsafeGuessKindToResource(kind)
			objects := client.Resource(plural).Namespace(object.GetNamespace())
			_, err := objects.Get(ctx, name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				_, err = objects.Apply(ctx, name, object, metav1.ApplyOptions{FieldManager: constants.KubernetesFieldManagerName})
			}
			if err == nil {
				inventory[key] = ""
			} else if !apierrors.IsNotFound(err) { // The stand-in API serves few kinds.
				return err
			}
		}
	}
	if !m.atLeast("v1.13") {
		return nil
	}
	return addToInventory(ctx, c, inventory)
}

func addToInventory(ctx context.Context, c *kubeClient, entries map[string]string) error {
	const name = constants.KubernetesBootstrapManifestsInventoryName
	configMaps := c.CoreV1().ConfigMaps(constants.KubernetesInventoryNamespace)
	inventory, err := configMaps.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: entries}, metav1.CreateOptions{})
	} else if err == nil {
		maps.Copy(entries, inventory.Data)
		inventory.Data = entries
		_, err = configMaps.Update(ctx, inventory, metav1.UpdateOptions{})
	}
	return err
}
