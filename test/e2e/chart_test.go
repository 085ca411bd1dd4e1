package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/helmtest"
	"ichor.maesh.dev/test/support/keptport"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/tier"
)

const webToken = "token-for-the-status-page"

// pod is an agent that runs with a rendered container's arguments and environment.
type pod struct {
	*agent
	container corev1.Container
}

func freePort(t *testing.T) int {
	t.Helper()
	return int(netip.MustParseAddrPort(keptport.Reserve(t)).Port())
}

// renderContainer returns the chart's container for one shard of this world.
func (w *world) renderContainer(shard int, values ...string) corev1.Container {
	w.t.Helper()
	w.writeFile("web-token", webToken)
	return helmtest.Render(w.t, append(values,
		"flags.repo="+w.git.URL, "flags.interval=1s", "secret.files.git-token-file=token",
		"flags.state=s3://"+bucketName+"/state", "flags.state-endpoint="+w.bucket.Endpoint,
		"flags.state-region="+s3gateway.Region, "secret.files.state-credentials=s3.yaml",
		"flags.trust-maintenance-network="+w.first+"/24", fmt.Sprint("flags.time-scale=", timeScale),
	)...).Pods(w.t)[shard].Spec.Containers[0]
}

// startPod expands variables as the kubelet on cp-1 would, and maps volumes to directories.
func (w *world) startPod(name string, container corev1.Container) pod {
	w.t.Helper()
	var replacements, env, args []string
	for _, mount := range container.VolumeMounts {
		dir := w.path("pods", name, mount.Name)
		if mount.Name == "secret" {
			dir = w.dir
		}
		require.NoError(w.t, os.MkdirAll(dir, 0o700))
		replacements = append(replacements, "="+mount.MountPath, "="+dir)
	}
	for _, variable := range container.Env {
		if variable.ValueFrom != nil {
			require.Equal(w.t, "spec.nodeName", variable.ValueFrom.FieldRef.FieldPath)
			variable.Value = "cp-1"
		}
		env = append(env, variable.Name+"="+variable.Value)
		replacements = append(replacements, "$("+variable.Name+")", variable.Value)
	}
	for _, arg := range container.Args {
		expanded := strings.NewReplacer(replacements...).Replace(arg)
		require.False(w.t, strings.Contains(arg, "=/") && expanded == arg, "%s is not on a volume", arg)
		args = append(args, expanded)
	}
	p := pod{w.startProcess(name, args, env), container}
	p.awaitPage(container.LivenessProbe.HTTPGet.Path, "", "")
	p.awaitPage(container.ReadinessProbe.HTTPGet.Path, "", "")
	return p
}

// awaitPage waits until a path, requested under the Service's name, returns 200 and contains want.
func (p pod) awaitPage(path, token, want string) {
	p.t.Helper()
	await(p.t, path, func(ctx context.Context) error {
		require.True(p.t, p.running(), "the agent exited")
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", p.container.Ports[0].ContainerPort, path), nil)
		require.NoError(p.t, err)
		request.Host = "ichor.ops.svc"
		if token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && (response.StatusCode != http.StatusOK || !strings.Contains(string(body), want)) {
			return fmt.Errorf("%s: %s", response.Status, body)
		}
		return err
	})
}

func TestChartAgentsShareShardsAndFailOver(t *testing.T) {
	t.Parallel()
	tier.Program(t, "helm")
	w := newWorld(t, "127.0.132.1", 1, 0)
	shard := statefile.ShardOf("prod", 2)

	// An agent is ready while another shard has no holder, and leaves that shard alone.
	w.startPod("other", w.renderContainer(1-shard, "shards=2", fmt.Sprint("port=", freePort(t))))
	_, err := statefile.ReadHeartbeat(t.Context(), w.store(), shard, "")
	require.ErrorIs(t, err, objectstore.ErrNotFound)

	var pings atomic.Int64
	monitor := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { pings.Add(1) }))
	defer monitor.Close()
	w.writeFile(fmt.Sprint("heartbeat-", shard), monitor.URL)
	const monitored = "shards=2,secret.files.heartbeat-url-file=heartbeat"
	active := w.startPod("active", w.renderContainer(shard, monitored, fmt.Sprint("port=", freePort(t))))
	standby := w.startPod("standby", w.renderContainer(shard, monitored, fmt.Sprint("port=", freePort(t)-shard),
		"inCluster.enabled=true,inCluster.cluster=prod"))
	require.Contains(t, standby.cmd.Args, "--node-name=prod/cp-1")
	w.awaitState("the cluster Ready", ready)
	_, code := active.stop(syscall.SIGTERM)
	require.Zero(t, code)
	before := pings.Load()
	standby.awaitPage("/metrics", webToken, fmt.Sprintf(`ichor_lease_held{shard="%d"} 1`, shard))
	require.Eventually(t, func() bool { return pings.Load() > before }, 3*time.Minute, 100*time.Millisecond, "the standby takes over the heartbeat")
}
