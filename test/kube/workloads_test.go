package kubetest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/test/kube/harness"
	"ichor.maesh.dev/test/talossim"
)

// branch is a repository with a linear history. A commit's hash is its number.
type branch struct {
	oneRevision
	mu      sync.Mutex
	commits []*gitsource.Revision
}

func (b *branch) Poll(context.Context) (*gitsource.Revision, error) { return b.Seen() }

func (b *branch) Seen() (*gitsource.Revision, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.commits[len(b.commits)-1], nil
}

func (b *branch) At(commit string) (*gitsource.Revision, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, err := strconv.ParseInt(commit, 16, 0)
	if err != nil {
		return nil, err
	}
	return b.commits[n-1], nil
}

func (b *branch) Since(_ context.Context, from, to string) ([]*gitsource.Revision, error) {
	if from == to {
		return nil, nil
	}
	tip, err := b.At(to)
	return []*gitsource.Revision{tip}, err
}

// edit commits a replacement in cluster.yaml, and returns the hash.
func (b *branch) edit(old, replacement string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := b.commits[len(b.commits)-1]
	files, next := maps.Clone(last.Tree.(fstest.MapFS)), *last
	files["cluster.yaml"] = &fstest.MapFile{Mode: 0o644, Data: bytes.Replace(files["cluster.yaml"].Data, []byte(old), []byte(replacement), 1)}
	next.Commit, next.Tree, next.Parents = fmt.Sprintf("%040x", len(b.commits)+1), files, []string{last.Commit}
	next.TreeHash, b.commits = next.Commit, append(b.commits, &next)
	return next.Commit
}

// TestLong_WorkloadsHoldAnUpgrade upgrades two workers through releases that each hurt their pods in another way.
func TestLong_WorkloadsHoldAnUpgrade(t *testing.T) {
	t.Parallel()
	const endpoint = "127.0.75.239"
	w, farm := startFarm(t, "127.0.75.230", endpoint, 1, 2)
	platforms := map[string]harness.Platform{
		"v1.13.6": {GPUs: 2}, "v1.13.7": {GPUs: 2, Crashes: "agent"}, "v1.13.8": {}, "v1.13.9": {Stuck: "web"},
	}
	for _, name := range []string{"w-1", "w-2"} {
		w.kubelets[name].SetPlatform(func() harness.Platform { return platforms[farm.Node(name).TalosVersion()] })
		w.joinPool(t, "web", name)
	}
	namespace, daemon := w.namespace(t, "shop"), podsOf("web")
	daemon.Labels["app"] = "agent"
	w.newDaemonSet(t, namespace, "agent", daemon)
	w.deployment(t, namespace, "web", 2)
	git := &branch{}
	w.configure = func(c *reconcile.Config) {
		git.oneRevision = c.Source.(oneRevision)
		git.commits, c.Source = []*gitsource.Revision{git.revision}, git
	}
	a := startAgent(t, w, farm, endpoint, 1, "  rollout: {manifests: none, workloads: {timeout: 10s}}\n")
	await := func(commit, status string) {
		t.Helper()
		var last string
		require.Eventually(t, func() bool {
			for _, c := range a.agent.Report().Clusters {
				last = c.Ready.Reason + ": " + c.Ready.Message
				if c.State != nil && (commit == "" || c.State.Revision.Applied == commit) && c.State.Lock == nil && c.State.Cordons == nil {
					return strings.Contains(last, status)
				}
			}
			return false
		}, 5*time.Minute, 100*time.Millisecond, "want %q, have %q", status, stringer{&last})
	}
	await("", "in sync with Git")

	await(git.edit("v1.13.6", "v1.13.7"), "WorkloadsRegressed: DaemonSet shop/agent is not ready on w-1: container main exits with code 2")
	requireVersions(t, farm, "v1.13.7", "v1.13.7", "v1.13.6")

	// The correction goes to w-1 first, and is compared with the same baseline.
	await(git.edit("v1.13.7", "v1.13.8"), "WorkloadsRegressed: w-1 had 2 example.com/gpu and now has 0")
	requireVersions(t, farm, "v1.13.7", "v1.13.8", "v1.13.6")
	await(git.edit("timeout: 10s", "timeout: 10s, ignore: [example.com/gpu]"), "in sync with Git")
	requireVersions(t, farm, "v1.13.8", "v1.13.8", "v1.13.8")

	await(git.edit("v1.13.8", "v1.13.9"), "of Deployment shop/web is not ready on w-1: container main waits in ContainerCreating: MountVolume.MountDevice failed")
	await("", "WorkloadsRegressed")
	requireVersions(t, farm, "v1.13.9", "v1.13.9", "v1.13.8")
	require.False(t, w.node(t, "w-2").Unschedulable)
	await(git.edit("v1.13.9", "v1.13.8"), "Ready: 3 machines are healthy")
}

// stringer prints the value that a string has when an assertion fails.
type stringer struct{ text *string }

func (s stringer) String() string { return *s.text }

func requireVersions(t *testing.T, farm *talossim.Farm, want ...string) {
	t.Helper()
	var running []string
	for _, node := range farm.Nodes() {
		running = append(running, node.TalosVersion())
	}
	require.Equal(t, want, running)
}

func TestManagerLease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.75.240")
	client, acquired := w.client(t), metav1.NewMicroTime(time.Now().Truncate(time.Second))
	read := func() *workload.Lease {
		view, err := client.Workloads(within(t), workload.Query{Manager: true})
		require.NoError(t, err)
		return view.Manager
	}
	require.Nil(t, read())
	harness.Eventually(t, "the lease", func() error {
		_, err := w.api.CoordinationV1().Leases(metav1.NamespaceSystem).Create(t.Context(), &coordinationv1.Lease{
			ObjectMeta: metav1.ObjectMeta{Name: "kube-controller-manager"},
			Spec:       coordinationv1.LeaseSpec{HolderIdentity: new("cp-3_a"), AcquireTime: &acquired, RenewTime: new(metav1.NewMicroTime(acquired.Add(time.Minute)))},
		}, metav1.CreateOptions{})
		return err
	})
	require.Equal(t, time.Minute, read().Renewed.Sub(read().Acquired))
	require.NoError(t, client.ReleaseManagerLease(within(t), "cp-3_earlier"))
	require.Equal(t, "cp-3_a", read().Holder, "a late call has no effect")
	require.NoError(t, client.ReleaseManagerLease(within(t), "cp-3_a"))
	require.Equal(t, workload.ExpiringHolder, read().Holder)
}
