// Package helmtest runs Helm on the chart in deploy/helm/ichor.
package helmtest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/test/support/tier"
)

// Chart is the chart's path from a package directly under test/.
const Chart = "../../deploy/helm/ichor"

// Required sets the values that have no default.
const Required = "--set=image.repository=registry.example.com/ichor,image.tag=v1.2.3," +
	"flags.repo=https://git.example.com/fleet.git,flags.state=s3://state/fleet"

// Run runs Helm without the user's configuration or clusters, and returns its standard output.
func Run(t testing.TB, args ...string) (string, error) {
	t.Helper()
	tier.Program(t, "helm")
	home := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "helm", args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "KUBECONFIG=" + filepath.Join(home, "none")}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("helm %s: %w: %s%s", args[0], err, out, &stderr)
	}
	return string(out), nil
}

// Manifests are rendered YAML documents.
type Manifests string

// Render renders the release ichor in the namespace ops. Each value is an argument of --set.
func Render(t testing.TB, values ...string) Manifests {
	t.Helper()
	args := []string{"template", "ichor", Chart, "--namespace=ops", "--kube-version=1.36.0", Required}
	for _, value := range values {
		args = append(args, "--set="+value)
	}
	out, err := Run(t, args...)
	require.NoError(t, err)
	return Manifests(out)
}

// Objects decodes the documents of one kind. Unknown and duplicate fields fail the test.
func Objects[T any](t testing.TB, m Manifests, kind string) []T {
	t.Helper()
	var objects []T
	for document := range strings.SplitSeq(string(m), "\n---\n") {
		var meta metav1.TypeMeta
		require.NoError(t, yaml.Unmarshal([]byte(document), &meta))
		if meta.Kind == kind {
			var object T
			require.NoError(t, yaml.UnmarshalStrict([]byte(document), &object))
			objects = append(objects, object)
		}
	}
	return objects
}

// Pods returns the pod template of each shard.
func (m Manifests) Pods(t testing.TB) []corev1.PodTemplateSpec {
	t.Helper()
	var pods []corev1.PodTemplateSpec
	for _, deployment := range Objects[appsv1.Deployment](t, m, "Deployment") {
		pods = append(pods, deployment.Spec.Template)
	}
	for _, daemonSet := range Objects[appsv1.DaemonSet](t, m, "DaemonSet") {
		pods = append(pods, daemonSet.Spec.Template)
	}
	require.NotEmpty(t, pods)
	return pods
}
