package acceptance

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedv1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"ichor.maesh.dev/test/support/s3gateway"
)

const backupDocument = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: daily}
spec:
  clusterRef: {name: %s}
  schedule: %q
  destination:
    s3: {endpoint: %q, region: %s, bucket: backups, prefix: etcd, credentials: {file: s3.age}}
`

// scheduleAfterRun stays clear of the run, which must know what the latest snapshot holds.
func scheduleAfterRun() string {
	return fmt.Sprintf("0 %d * * *", time.Now().UTC().Add(-time.Hour).Hour())
}

func (c *cluster) backup(t *testing.T) {
	marker := c.createMarker(t)
	c.ichor(t, "secrets", "seal", "s3.json", "--out", clusterDir+"s3.age")
	c.write(t, clusterDir+"backup.yaml", fmt.Sprintf(backupDocument, clusterName, scheduleAfterRun(), c.s3, s3gateway.Region))
	c.push(t, "Back up etcd")
	c.await(t, "the first snapshot", func(ctx context.Context) error {
		var verified struct{ Listed bool }
		err := c.ichorJSON(ctx, &verified, "backup", "verify", "--fleet", "fleet")
		if err == nil && !verified.Listed {
			err = errors.New("it is not in the index")
		}
		return err
	})
	c.requireSnapshot(t, marker)
	c.ichor(t, "backup", "drill", "--fleet", "fleet")
	c.awaitReady(t)
}

// requireSnapshot checks that the latest snapshot is whole and holds a marker.
func (c *cluster) requireSnapshot(t *testing.T, marker *corev1.ConfigMap) {
	require.NoError(t, os.RemoveAll(c.path("etcd.snapshot")))
	c.ichor(t, "backup", "get", "--decrypt", "--fleet", "fleet", "--out", "etcd.snapshot")
	snapshot := c.read(t, "etcd.snapshot")
	require.True(t, strings.Contains(snapshot, marker.Name), "the snapshot lacks a ConfigMap that was written before it")
	sum := sha256.Sum256([]byte(snapshot[:len(snapshot)-sha256.Size]))
	require.True(t, strings.HasSuffix(snapshot, string(sum[:])), "the snapshot does not match etcd's checksum")
}

func (c *cluster) liveRestore(t *testing.T) {
	c.checkRestore(t, func() {
		c.operate(t, "restore", "--live", "--confirm", clusterName, "--local-data-loss", "accepted", "--time-scale", fmt.Sprint(c.scale))
	})
	c.awaitReady(t)
}

func (c *cluster) totalLoss(t *testing.T) {
	c.checkRestore(t, func() {
		c.stopAgent(t)
		c.wipe(t, c.controlPlanes())
		c.ichor(t, append([]string{"restore", "--recover-cluster", "--fleet", "fleet", "--confirm", clusterName}, c.installFlags()...)...)
	})
	// A new commit shows that the status is the new agent's own.
	c.appendTo(t, clusterDir+"cluster.yaml", "# Recovered from a total loss.\n")
	c.push(t, "Note the recovery")
	c.startAgent(t)
	c.awaitReady(t)
}

// checkRestore takes a snapshot and changes the cluster. After restore, every API server must serve
// the snapshot's content, at a higher revision than any client has seen.
func (c *cluster) checkRestore(t *testing.T, restore func()) {
	saved := c.createMarker(t)
	c.operate(t, "run-op", "etcd-backup")
	require.NoError(t, c.machines[0].configMaps().Delete(call(t), saved.Name, metav1.DeleteOptions{}))
	lost := c.createMarker(t)

	restore()

	c.requireHealthy(t)
	c.requireCARevoked(t)
	for _, m := range c.controlPlanes() {
		found, err := m.configMaps().Get(call(t), saved.Name, metav1.GetOptions{})
		require.NoError(t, err, m.name)
		require.Equal(t, saved.UID, found.UID)
		_, err = m.configMaps().Get(call(t), lost.Name, metav1.GetOptions{})
		require.True(t, apierrors.IsNotFound(err), "%s must not serve what was written after the snapshot: %v", m.name, err)
	}
	// Ordinary writes would soon pass the old revision too, so the margin shows that it was raised.
	require.Greater(t, revision(t, c.createMarker(t)), revision(t, lost)+1_000_000)
}

func (m *machine) configMaps() typedv1.ConfigMapInterface {
	return m.kube.CoreV1().ConfigMaps(metav1.NamespaceDefault)
}

func (c *cluster) createMarker(t *testing.T) *corev1.ConfigMap {
	marker := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "marker-" + strings.ToLower(rand.Text())}}
	marker, err := c.machines[0].configMaps().Create(call(t), marker, metav1.CreateOptions{})
	require.NoError(t, err)
	return marker
}

func revision(t *testing.T, o metav1.Object) int64 {
	n, err := strconv.ParseInt(o.GetResourceVersion(), 10, 64)
	require.NoError(t, err)
	return n
}
