package e2e

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

func TestLong_UndoKubernetesUpgrade(t *testing.T) {
	tier.Program(t, "kubectl")
	l := newLab(t, "127.0.169", "--kubernetes-version", "v1.35.4").brief()
	const kubectl = "kubectl --kubeconfig ~/kubeconfig "
	l.run(0, "cd fleet; ichor kubeconfig prod --out ~/kubeconfig; "+kubectl+"create configmap before")
	l.run(0, "cd fleet; sed -i s/v1.35.4/v1.36.2/ clusters/prod/cluster.yaml; git commit -qam Upgrade; ichor apply --yes")
	l.run(0, kubectl+"create configmap after")

	out := l.run(0, "cd fleet; git revert --no-edit HEAD; ichor apply --yes || true")
	t.Log(out)
	restore := regexp.MustCompile(`(?m)^ +(ichor restore --live .*)`).FindStringSubmatch(out)
	require.NotNil(t, restore, "the revert prints no restore")
	out = l.run(0, "cd fleet; "+restore[1]+" --local-data-loss accepted --confirm prod")
	t.Log(out)
	require.Contains(t, out, "Kubernetes is downgraded to v1.35.4")

	l.run(0, "cd fleet; ichor apply --yes; ichor status --commit HEAD")
	require.NotContains(t, l.run(0, "cd fleet; ichor status -o json"), "v1.36")
	require.Equal(t, "v1.35.4 v1.35.4", l.run(0, kubectl+"get nodes -o jsonpath='{.items[*].status.nodeInfo.kubeletVersion}'"))
	require.Contains(t, l.run(0, kubectl+"get --raw /version"), "v1.35.4")
	maps := l.run(0, kubectl+"get configmaps -o name")
	require.Contains(t, maps, "before")
	require.NotContains(t, maps, "after")
}
