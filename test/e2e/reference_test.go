package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// makeReference replaces the fleet with the reference cluster. No agent must have run yet.
func (w *world) makeReference(vip string, controlPlanes int) {
	w.files[clusterDir+"/cluster.yaml"] = strings.NewReplacer("v1.13.6", fleettest.ReferenceTalos, "contract: v1.13", "contract: "+fleettest.ReferenceContract).
		Replace(fleettest.Cluster("prod", fleettest.ID(w.bundle), vip, controlPlanes)) + `  patches:
    all: [{file: patches/sysctls.yaml}, {file: patches/secret.age}, {file: patches/all.yaml}]
    controlPlane: [{file: patches/controlplane.yaml}, {file: patches/apiserver.yaml}]
    worker: [{file: patches/worker.yaml}]
`
	w.files[clusterDir+"/patches/all.yaml"] = fleettest.SignedKubeletPatch + "---\n" + fleettest.SmallEphemeralPatch + "---\n" + fleettest.VolumePatch("data", "system_disk")
	w.files[clusterDir+"/patches/controlplane.yaml"] = fleettest.VIPPatch(vip, "eth0") + "---\n" + fleettest.NoFlannelPatch
	w.files[clusterDir+"/patches/worker.yaml"] = workerLabel
	w.apiServerFlags("event-ttl: 1h")
}

const workerLabel = "machine: {sysctls: {vm.swappiness: '1'}}\n"

func (w *world) apiServerFlags(flags string) {
	w.files[clusterDir+"/patches/apiserver.yaml"] = "apiVersion: v1alpha1\nkind: KubeAPIServerConfig\nextraArgs: {" + flags + "}\n"
}

// awaitMachine waits until some machine's status contains a text, and returns that machine.
func (w *world) awaitMachine(text string) (name string) {
	w.t.Helper()
	w.awaitState(text, func(s *clusterstate.State) error {
		var seen []string
		for name = range s.Machines {
			if seen = append(seen, statetest.Message(s.Machines[name].Ready)); strings.Contains(statetest.Message(s.Machines[name].Ready), text) {
				return nil
			}
		}
		return fmt.Errorf("the machines report %q", seen)
	})
	return name
}

// watchVIP records whether the virtual IP is ever on a machine whose API server is down.
func (w *world) watchVIP(vip string) *atomic.Bool {
	var stranded atomic.Bool
	go func(ctx context.Context) {
		for shared := w.farm.World(); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			before, _ := shared.VIPs.Holder(netip.MustParseAddr(vip))
			serving := shared.Kubernetes.APIs(w.bundle.ClusterID())
			if holder, _ := shared.VIPs.Holder(netip.MustParseAddr(vip)); holder == before && !slices.Contains(serving, holder) {
				stranded.Store(true)
			}
		}
	}(w.t.Context())
	return &stranded
}

func TestLong_Reference_FromFirstBootToBadChanges(t *testing.T) {
	t.Parallel()
	const vip = "127.0.204.10"
	w := newWorldOn(t, fleettest.ReferenceTalos, "127.0.204.1", 3, 2)
	w.makeReference(vip, 3)
	commit := w.push()
	w.startAgent("a")

	w.awaitMachine("cni plugin not initialized")
	checkout := w.path("checkout")
	w.repo.Git("clone", "--quiet", w.repo.Dir, checkout)
	issued := w.ichorIn(checkout, "kubeconfig", "prod", "--out", w.path("kubeconfig"), "--age-identity", w.path("age.key"))
	require.Zero(t, issued.code, issued.err)
	config, err := clientcmd.BuildConfigFromFlags("", w.path("kubeconfig"))
	require.NoError(t, err)
	var cni appsv1.DaemonSet
	require.NoError(t, yaml.Unmarshal([]byte(fleettest.CNIManifest), &cni))
	var approver appsv1.Deployment
	documents := strings.Split(fleettest.Approver, "---\n") // The simulator needs only the last, the Deployment.
	require.NoError(t, yaml.Unmarshal([]byte(documents[len(documents)-1]), &approver))
	apps := kubernetes.NewForConfigOrDie(config).AppsV1()
	await(t, "the approver's installation through the VIP", func(ctx context.Context) error {
		_, err := apps.Deployments(approver.Namespace).Create(ctx, &approver, metav1.CreateOptions{})
		return err
	})
	_, err = apps.DaemonSets(cni.Namespace).Create(t.Context(), &cni, metav1.CreateOptions{})
	require.NoError(t, err)
	state := w.awaitState("Ready", readyAt(commit))
	require.Equal(t, "5 machines are in sync with Git, and etcd is healthy with 3 members", statetest.Message(state.Ready))
	stranded := w.watchVIP(vip)

	w.apiServerFlags("event-ttl: 2h")
	w.awaitState("the valid flag", readyAt(w.push()))
	require.Len(t, w.accepted("ServiceRestart"), 1, "the VIP moves once")

	w.apiServerFlags("event-tll: 2h")
	w.push()
	w.awaitMachine("was rolled back: kube-apiserver is not running (CrashLoopBackOff)")
	w.apiServerFlags("event-ttl: 2h")
	w.awaitState("the correction", readyAt(w.push()))
	require.False(t, stranded.Load(), "the VIP was on a machine whose API server was down")

	before := w.accepted("ApplyConfiguration")
	w.files[clusterDir+"/patches/worker.yaml"] = fleettest.BlackholePatch("127.0.204.0/28")
	w.push()
	require.Equal(t, "w-1", w.awaitMachine("was rolled back: its "))
	before["w-1"]++
	require.Equal(t, before, w.accepted("ApplyConfiguration"), "only the first worker tries the route")
	w.files[clusterDir+"/patches/worker.yaml"] = workerLabel
	w.awaitState("the revert", readyAt(w.push()))
}
