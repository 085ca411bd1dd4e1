package plan_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_ManifestSync(t *testing.T) {
	const (
		none     = "machine: {}"
		noProxy  = "cluster: {proxy: {disabled: true}}"
		inline   = "cluster: {inlineManifests: [{name: a, contents: 'kind: A'}]}"
		noPrism  = "machine: {features: {kubePrism: {enabled: false}}}"
		kubeSpan = "machine: {network: {kubespan: {enabled: true, mtu: 1380}}}"
	)
	fleet := newRepository(t)
	for name, c := range map[string]struct {
		from, to, policy, talos, contract string
		syncs                             bool
		note                              string
	}{
		"KubePrism off":     {none, noPrism, "builtin", "v1.13.6", "v1.13", true, "until the manifest sync restarts them"},
		"KubePrism port":    {none, "machine: {features: {kubePrism: {port: 7446}}}", "builtin", "v1.13.6", "v1.13", true, "port 7445"},
		"KubePrism deleted": {none, "apiVersion: v1alpha1\nkind: KubePrismConfig\n$patch: delete", "builtin", "v1.14.1", "v1.14", true, "port 7445"},
		"KubePrism on":      {noPrism, none, "builtin", "v1.13.6", "v1.13", true, ""},
		"no sync":           {none, noPrism, "none", "v1.13.6", "v1.13", false, "until you update them"},
		"KubeSpan":          {none, kubeSpan, "builtin", "v1.14.1", "v1.13", true, ""},
		"KubeSpan on 1.13":  {none, kubeSpan, "builtin", "v1.13.6", "v1.13", false, ""},
		"kube-proxy on":     {noProxy, none, "builtin", "v1.13.6", "v1.13", true, ""},
		"kube-proxy off":    {none, noProxy, "builtin", "v1.13.6", "v1.13", true, ""},
		"inline":            {none, inline, "builtin", "v1.13.6", "v1.13", false, ""},
		"inline with all":   {none, inline, "all", "v1.13.6", "v1.13", true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			base := fleet.copy()
			base.t = t
			base.edit("clusters/prod/cluster.yaml", "v1.13.6", c.talos)
			base.spec("  contract: " + c.contract + "\n  rollout: {manifests: " + c.policy + "}\n  patches: {controlPlane: [{file: patch.yaml}]}\n")
			base.write("clusters/prod/patch.yaml", c.from)
			change := base.copy()
			change.write("clusters/prod/patch.yaml", c.to)
			report := change.planned(base, base.identities)
			require.Contains(t, calls(report), "config-try cp-1")
			require.Equal(t, c.syncs, slices.Contains(calls(report), "sync-manifests "))
			notes := strings.Join(report.Clusters[0].Notes, "\n")
			require.Contains(t, notes, c.note)
			require.Equal(t, c.note != "", strings.Contains(notes, "KubePrism"))
		})
	}
}
