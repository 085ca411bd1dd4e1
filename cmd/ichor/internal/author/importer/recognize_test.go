package importer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
)

func TestRecognize(t *testing.T) {
	for _, c := range []struct{ text, tool, way string }{
		{"clusterName: a\nclusterEndpoint: https://a:6443\n", "topf", "ichor import topf dir/file --talosconfig"},
		{"clusterName: a\nendpoint: https://a:6443\n", "talhelper", "ichor import talhelper dir/file"},
		{"kind: Cluster\nname: a\ntalos:\n  version: v1.13.6\n", "Omni", "ichor import cluster"},
		{"kind: Workers\nmachines: [a]\n", "Omni", "ichor init"},
		{"kind: Talstomize\nclusterName: a\n", "talstomize", "ichor import configs"},
		{`data "talos_machine_configuration" "a" {}`, "Terraform", "ichor import configs"},
		{"# talm: nodes=[\"10.0.0.1\"]\nmachine: {}\n", "talm", "talm template --full"},
		{"version: v1alpha1\nmachine:\n  token: a\n  {% if a %}\n", "Jinja", "ichor import configs"},
		{"context: a\ncontexts:\n  a:\n    crt: b\n", "talosconfig", "--talosconfig dir/file"},
		{"version: v1alpha1\nmachine:\n  token: a\n", "machine config", "ichor import configs dir --out"},
	} {
		var refused *failure.Error
		require.ErrorAs(t, ExpectFormat("other", "dir/file", []byte(c.text)), &refused, c.tool)
		require.ErrorContains(t, refused, c.tool)
		require.Contains(t, refused.Hint, c.way)
	}
	for _, text := range []string{"machine:\n  time: {}\n", "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nspec: {}\n"} {
		require.Nil(t, Recognize([]byte(text)), text)
	}
}

// Scanning all of an oversized file for each mark would take seconds.
func TestRecognize_ReadsOnlyTheStart(t *testing.T) {
	const mark = "clusterEndpoint: a\n"
	comments := strings.Repeat("#\n", recognizedBytes/2)
	require.NotNil(t, Recognize([]byte(mark+comments)))
	require.Nil(t, Recognize([]byte(comments+mark)))
}
