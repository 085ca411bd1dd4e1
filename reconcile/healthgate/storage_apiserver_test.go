//go:build !unit

package healthgate

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/kube/harness"
)

func TestMain(m *testing.M) {
	revision.RunIfChild()
	os.Exit(m.Run())
}

// storageCluster is an API server with objects shaped like those of Longhorn 1.12 and Rook 1.20.
type storageCluster struct {
	*kube.Client
	t    *testing.T
	url  string
	http *http.Client
	etcd harness.Etcd
}

func clientTLS(t *testing.T, ca, certificate, key []byte) *tls.Config {
	pair, err := tls.X509KeyPair(certificate, key)
	require.NoError(t, err)
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(ca))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
}

func startStorageCluster(t *testing.T) *storageCluster {
	const address = "127.0.76.43"
	harness.Servers(t)
	bundle, err := secretbundle.Generate("v1.13")
	require.NoError(t, err)
	text, err := bundle.Marshal()
	require.NoError(t, err)
	secrets := harness.ReadSecrets(t, text)
	c := &storageCluster{t: t, etcd: harness.StartEtcd(t, secrets, address)}
	server := harness.StartAPIServer(t, secrets, address, c.etcd)
	certificate, key := secrets.Issue(t, "test", []string{secretbundle.GroupMasters})
	config := clientTLS(t, secrets.CA(), certificate, key)
	c.url = server.URL()
	c.http = &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	c.Client, err = kube.New(kube.Options{
		Servers: []string{server.Address()}, CA: secrets.CA(), Timeout: time.Minute,
		Certificate: func() (tls.Certificate, error) { return config.Certificates[0], nil },
	})
	require.NoError(t, err)
	return c
}

// send retries, because a new kind is not served at once.
func (c *storageCluster) send(method, path, body string) {
	c.t.Helper()
	harness.Eventually(c.t, method+" "+path, func() error {
		request, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
		require.NoError(c.t, err)
		request.Header.Set("Content-Type", "application/apply-patch+yaml")
		response, err := c.http.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if answer, _ := io.ReadAll(response.Body); response.StatusCode >= 300 {
			return fmt.Errorf("%s: %s", response.Status, answer)
		}
		return nil
	})
}

func (c *storageCluster) apply(apiVersion, kind, namespace, name, format string, args ...any) {
	c.t.Helper()
	path := "/apis/" + apiVersion
	if apiVersion == "v1" {
		path = "/api/v1"
	}
	if namespace != "" {
		path += "/namespaces/" + namespace
	}
	c.send(http.MethodPatch, fmt.Sprintf("%s/%ss/%s?fieldManager=test&force=true", path, strings.ToLower(kind), name),
		fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata:\n  name: %s\n", apiVersion, kind, name)+fmt.Sprintf(format, args...))
}

func (c *storageCluster) define(apiVersion string, kinds ...string) {
	group, version, _ := strings.Cut(apiVersion, "/")
	for _, kind := range kinds {
		plural := strings.ToLower(kind) + "s"
		c.apply("apiextensions.k8s.io/v1", "CustomResourceDefinition", "", plural+"."+group, `
spec:
  group: %s
  scope: Namespaced
  names: {plural: %s, kind: %s}
  versions: [{name: %s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`,
			group, plural, kind, version)
	}
}

func (c *storageCluster) longhorn(kind, name, format string, args ...any) {
	c.t.Helper()
	c.apply(longhornAPI, kind, "longhorn-system", name, format, args...)
}

func (c *storageCluster) replica(volume, node, path, failedAt string) {
	c.longhorn("Replica", volume+"-r-"+node, `
spec: {volumeName: %s, volumeSize: "1073741824", nodeID: %s, diskID: 0b6e, diskPath: %s, desireState: running, dataEngine: v1, active: true,
  healthyAt: "2026-01-01T00:00:00Z", lastHealthyAt: "2026-01-01T00:00:00Z", failedAt: %q}
status: {currentState: running}`, volume, node, path, failedAt)
}

func (c *storageCluster) monitor(name, id, node, labels string) {
	c.apply("apps/v1", "Deployment", "storage", name, `  labels: {app: rook-ceph-mon, mon: %[1]s, ceph_daemon_id: %[1]s, mon_cluster: storage, %[3]s}
spec:
  selector: {matchLabels: {app: rook-ceph-mon, mon: %[1]s}}
  template:
    metadata: {labels: {app: rook-ceph-mon, mon: %[1]s}}
    spec:
      nodeSelector: {kubernetes.io/hostname: %[2]s}
      containers: [{name: mon, image: ceph}]
      volumes:
      - {name: rook-ceph-log, hostPath: {path: /var/lib/rook/storage/log}}
      - {name: ceph-daemon-data, hostPath: {path: /var/lib/rook/mon-%[1]s/data}}`, id, node, labels)
}

// install puts both systems on three nodes. The volume "shared" has a replica on each, and "single" has one on cp-1.
func (c *storageCluster) install() {
	c.define(longhornAPI, "Node", "Volume", "Replica", "Setting")
	c.define(storage.RookAPI, "CephCluster")
	c.apply("v1", "Namespace", "", "longhorn-system", "")
	c.apply("v1", "Namespace", "", "storage", "")
	c.apply(storage.RookAPI, "CephCluster", "storage", "main", "spec: {dataDirHostPath: /var/lib/rook, external: {}}")
	for node, id := range map[string]string{"cp-1": "a", "cp-2": "b", "cp-3": "c"} {
		c.apply("v1", "Node", "", node, "")
		c.longhorn("Node", node, `
spec: {allowScheduling: true, disks: {default-disk-0806: {path: /var/lib/longhorn/, diskType: filesystem, allowScheduling: true}}}
status: {diskStatus: {default-disk-0806: {diskUUID: 0b6e, conditions: [{type: Ready, status: "True", reason: ""}]}}}`)
		c.replica("shared", node, "/var/lib/longhorn/", "")
		c.monitor("rook-ceph-mon-"+id, id, node, "mon_daemon: 'true'")
	}
	c.monitor("rook-ceph-mon-d-canary", "d", "cp-1", "mon_canary: 'true'")
	c.replica("single", "cp-1", "/var/lib/longhorn/", "")
	c.replica("deleted", "cp-1", "/var/lib/longhorn/", "")
	c.send(http.MethodDelete, "/apis/"+longhornAPI+"/namespaces/longhorn-system/replicas/deleted-r-cp-1", "")
	for _, volume := range []string{"shared", "single"} {
		c.longhorn("Volume", volume, "status: {state: attached, robustness: healthy, currentNodeID: cp-2}")
	}
	const common = "\nspec:\n  capacity: {storage: 1Gi}\n  accessModes: [ReadWriteOnce]\n  claimRef: {namespace: shop, name: %s}\n"
	c.apply("v1", "PersistentVolume", "", "pvc-1", common+"  csi: {driver: driver.longhorn.io, volumeHandle: single}", "db")
	c.apply("v1", "PersistentVolume", "", "pvc-2", common+`  hostPath: {path: /opt/local-path-provisioner/pvc-2}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [cp-1]}]}]}}`, "cache")
}

func (c *storageCluster) snapshot() storage.Inventory {
	client, err := clientv3.New(clientv3.Config{Endpoints: c.etcd.Endpoints, TLS: clientTLS(c.t, c.etcd.CA, c.etcd.Certificate, c.etcd.Key), Logger: zap.NewNop()})
	require.NoError(c.t, err)
	defer client.Close()
	stream, err := client.SnapshotWithVersion(c.t.Context())
	require.NoError(c.t, err)
	defer stream.Snapshot.Close()
	data, err := io.ReadAll(stream.Snapshot)
	require.NoError(c.t, err)
	path := filepath.Join(c.t.TempDir(), "snapshot")
	require.NoError(c.t, os.WriteFile(path, data, 0o600))
	contents, err := revision.Look(c.t.Context(), path)
	require.NoError(c.t, err)
	return contents.Storage
}

func (c *storageCluster) view() *View {
	return Observe(c.t.Context(), c.Client, Request{Spec: schema.RolloutSpec{Storage: &schema.StorageSpec{Longhorn: &schema.LonghornSpec{}}}})
}

func wipesOf(nodes ...string) (wipes []storage.Wipe) {
	for _, node := range nodes {
		wipes = append(wipes, storage.Wipe{Machine: node, Hostname: node, MountsKnown: true, Mounts: []string{"/var/mnt/data"}})
	}
	return wipes
}

// The subtests share one server, and each builds on the objects of the previous ones.
func TestStorage_OnAPIServer(t *testing.T) {
	c := startStorageCluster(t)
	t.Run("a cluster without storage", func(t *testing.T) {
		systems, err := live.FindSystems(t.Context(), c.Client)
		require.NoError(t, err)
		require.True(t, systems.None())
		require.Zero(t, storage.Destroyed(live.Inventory(t.Context(), c.Client), wipesOf("cp-1")))
	})
	c.install()

	t.Run("the cluster and its snapshot agree", func(t *testing.T) {
		for _, inv := range []storage.Inventory{live.Inventory(t.Context(), c.Client), c.snapshot()} {
			require.True(t, inv.Known(), inv.Unknown)
			loss := storage.Destroyed(inv, wipesOf("cp-1"))
			require.Equal(t, []string{"on cp-1, according to " + inv.Source +
				": the local volumes shop/cache; the Longhorn replicas of shared, shop/db; the Ceph monitors storage/a"}, loss.Erased)
			require.Len(t, loss.Final, 1)
			require.Regexp(t, "last replica of 1 Longhorn volume, .*: shop/db;", loss.Final[0])
			require.Len(t, loss.Repairs, 1)
			require.False(t, storage.Destroyed(inv, wipesOf("cp-2")).NeedsAcceptance())
			require.Regexp(t, "monitors in storage.* 1 of 3", storage.Destroyed(inv, wipesOf("cp-2", "cp-3")).Final)
		}
	})

	t.Run("the detection", func(t *testing.T) {
		systems, err := live.FindSystems(t.Context(), c.Client)
		require.NoError(t, err)
		require.Equal(t, &live.Systems{Longhorn: "longhorn-system", Ceph: []string{"storage"}}, systems)
	})

	t.Run("drain policies", func(t *testing.T) {
		for _, test := range []struct{ policy, attachedTo, want string }{
			{"block-if-contains-last-replica", "", "^closed: .*last replica of single.*always-allow"},
			{"allow-if-replica-is-stopped", "cp-2", "^closed: .*last replica of single"},
			{"allow-if-replica-is-stopped", "cp-1", "^open"},
			{"allow-if-replica-is-stopped", "", "^open"},
			{"always-allow", "cp-2", "^open"},
		} {
			c.longhorn("Setting", drainPolicy, "value: %s", test.policy)
			c.longhorn("Volume", "single", "status: {state: attached, robustness: healthy, currentNodeID: %q}", test.attachedTo)
			view := c.view()
			require.Regexp(t, test.want, describe(view.LonghornDrain(view.Results[Longhorn], "cp-1", nil)), test)
		}
	})

	t.Run("a rejoin", func(t *testing.T) {
		wipe := wipesOf("")[0]
		require.Regexp(t, "^closed: .*only copy of single,", describe(c.view().Endangered("cp-1", wipe)))
		require.True(t, c.view().Endangered("cp-1", storage.Wipe{Extent: storage.EtcdOnly}).Open)
		require.True(t, c.view().Endangered("cp-3", wipe).Open, "three replicas on three nodes need no eviction")
		c.replica("single", "cp-1", "/var/mnt/data", "")
		require.True(t, c.view().Endangered("cp-1", wipe).Open, "the wipe keeps a user volume")

		c.replica("shared", "cp-3", "/var/lib/longhorn/", "2026-01-02T00:00:00Z")
		c.longhorn("Volume", "shared", "status: {state: attached, robustness: degraded}")
		require.True(t, c.view().LonghornAt("cp-3").Open)
		require.False(t, c.view().LonghornAt("cp-2").Open)
	})

	t.Run("a wiped disk", func(t *testing.T) {
		c.longhorn("Node", "cp-3", `
spec: {disks: {default-disk-0806: {path: /var/lib/longhorn/}}}
status: {diskStatus: {default-disk-0806: {diskUUID: 0b6e, conditions: [{type: Ready, status: "False", reason: DiskFilesystemChanged, message: other UUID}]}}}`)
		systems, err := live.FindSystems(t.Context(), c.Client)
		require.NoError(t, err)
		require.Len(t, systems.Changed, 1)
		require.Contains(t, systems.Changed[0].Repair(), "node cp-3 in Longhorn's UI: disable scheduling on disk default-disk-0806")
	})
}
