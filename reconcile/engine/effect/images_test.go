package effect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestSkipsUpgrade(t *testing.T) {
	kubelet := func(version string) string { return "machine: {kubelet: {image: 'kubelet:" + version + "'}}" }
	for _, c := range []struct{ from, to, want string }{
		{kubelet("v1.36.2"), "", "^kubelet has no image"},
		{"cluster: {proxy: {disabled: true}}", "", "^kube-proxy has no image"},
		{"", kubelet("v1.33.4"), "^kubelet runs Talos's default, v1.36.2, and would move to v1.33.4"},
		{"", kubelet("v1.36.1"), "^$"},
		{"", "machine: {sysctls: {a: b}}", "^$"},
	} {
		o := talos.Observation{Active: patched(t, c.from), KubeletImage: "kubelet:v1.36.2"}
		require.Regexp(t, c.want, SkipsUpgrade(o, patched(t, c.to)), c)
	}
}
