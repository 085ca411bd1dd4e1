package validate_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func TestEtcdJoin(t *testing.T) {
	const (
		frontLink = "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: 10.0.1.#/24}], routes: [{gateway: 10.0.1.1}]}\n---\n"
		private   = "cluster: {discovery: {enabled: false}, etcd: {advertisedSubnets: [10.200.0.0/24]}}"
		both      = frontLink + meshLink + "machine: {}"
	)
	fleet := func(endpoint, patch, controlPlanePatch string) *schema.Fleet {
		f := networkedFleet{endpoint: "10.0.1.#", patch: patch, controlPlanePatch: controlPlanePatch}
		files := f.files("machine: {}", nil)
		files["cluster.yaml"].Data = clusterEndpoint.ReplaceAll(files["cluster.yaml"].Data, []byte("https://"+endpoint+":6443"))
		return loadedFleet(t, files)
	}
	found := func(old, proposed *schema.Fleet) (all []string) {
		got, err := validate.RenderChange(old, proposed, nil, nil)
		require.NoError(t, err)
		for _, f := range got.Findings {
			if f.Rule == "etcd-join" || f.Severity == validate.Error {
				all = append(all, string(f.Severity)+" "+f.Rule)
			}
		}
		return all
	}
	for name, test := range map[string]struct{ endpoint, patch, controlPlanePatch, want string }{
		"Nodes on the other network": {"10.0.1.10", both, private, "error etcd-join"},
		"an endpoint with a name":    {"api.example.com", both, private, "warning etcd-join"},
		"addresses from DHCP":        {"10.0.1.10", "", private, "warning etcd-join"},
		"one network":                {"api.example.com", "", strings.Replace(private, "10.200.0", "10.0.1", 1), ""},
		"an endpoint at a member":    {"10.200.0.11", both, private, ""},
		"with the Nodes moved":       {"10.0.1.10", frontLink + meshLink + meshNodeIP, private, ""},
		"with both networks":         {"10.0.1.10", both, strings.Replace(private, "]}", "], listenSubnets: [10.200.0.0/24, 10.0.1.0/24]}", 1), ""},
		"with discovery":             {"10.0.1.10", both, strings.Replace(private, "false", "true", 1), ""},
	} {
		require.Equal(t, test.want, strings.Join(found(nil, fleet(test.endpoint, test.patch, test.controlPlanePatch)), ", "), name)
	}

	mistaken := fleet("10.0.1.10", both, private)
	require.Equal(t, []string{"error etcd-join"}, found(fleet("10.0.1.10", both, ""), mistaken))
	require.Equal(t, []string{"warning etcd-join"}, found(mistaken, mistaken))
	stopping, err := validate.NewConfigFindings(nil, mistaken, mistaken.Clusters[0].Metadata.Name, nil)
	require.NoError(t, err)
	require.Empty(t, stopping)
}

var clusterEndpoint = regexp.MustCompile(`https://\S+`)
