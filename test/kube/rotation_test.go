package kubetest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/kube/harness"
)

func TestRotation_KubernetesCA(t *testing.T) {
	t.Parallel()
	const endpoint = "127.0.75.199"
	w := withSecrets(t)
	var err error
	w.next, err = w.bundle.GenerateNext(talos.AuthorityKubernetes, time.Now())
	require.NoError(t, err)
	both, err := w.bundle.WithNext(w.next)
	require.NoError(t, err)
	// The controllers and kubelets of the harness get a CA of their own, to outlive the rotation.
	own, err := w.bundle.GenerateNext(talos.AuthorityKubernetes, time.Now())
	require.NoError(t, err)
	text, err := own.Marshal()
	require.NoError(t, err)
	w.secrets = harness.ReadSecrets(t, text)
	w.secrets.Trust(both.KubernetesCA())

	farm := w.startFarm(t, "127.0.75.190", endpoint, 1, 1)
	old, next := clientOf(t, w.bundle, both.KubernetesCA(), time.Now, w.servers...), clientOf(t, w.next, both.KubernetesCA(), time.Now, w.servers...)
	const refused = "certificate"
	_, err = next.Nodes(within(t))
	require.ErrorContains(t, err, refused)
	w.joinPool(t, "web", "w-1")
	w.deployment(t, w.namespace(t, "web"), "web", 1)
	w.agentDaemonSet(t, "kube-proxy", "web")
	proxy := agentOn(t, old, "kube-proxy", "w-1", "")

	a := startAgent(t, w, farm, endpoint, 1)
	harness.Eventually(t, "the cluster is Ready", func() error {
		if report := a.agent.Report(); len(report.Clusters) == 0 || !report.Clusters[0].Ready.Status {
			return errors.New(strings.Join(report.Problems(), "; "))
		}
		return nil
	})
	a.signs("rotate", fmt.Sprintf("  kind: ca-rotation\n  caRotation:\n    authority: kubernetes\n    from: %q\n    to: %q\n    confirm: prod\n",
		both.Rotation().From, both.Rotation().To))
	for _, step := range []string{"issue", "restart pods"} {
		a.until("rotate", "step "+step, func(op *statefile.OperationState) bool { return op.Step == step })
	}
	require.Equal(t, proxy.UID, agentOn(t, old, "kube-proxy", "w-1", "").UID, "a pod that restarts now would get the old CA")
	harness.PublishRootCA(t, w.secrets, "https://"+endpoint+":6443", w.next.KubernetesCA())

	op := a.until("rotate", "it completes", inPhase(statefile.OperationCompleted))
	require.Regexp(t, `1 pod started with the old CA .*: web/web-[a-z0-9-]+$`, op.Message)
	_, err = old.Nodes(within(t))
	require.ErrorContains(t, err, refused)
	agentOn(t, next, "kube-proxy", "w-1", proxy.UID)
}
