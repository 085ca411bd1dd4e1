package validate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/cputime"
)

const (
	containerdPatch = ofKind + "CRICustomizationConfig\nname: long\ncontent: |\n"
	kubeletPatch    = ofKind + "KubeletConfig\nconfig:\n"
)

func numbered(format string, count int) string {
	var text strings.Builder
	for n := range count {
		fmt.Fprintf(&text, format, n)
	}
	return text.String()
}

func TestRenderConfigs_ManySettings(t *testing.T) {
	require.Empty(t, paste(t, "v1.14", containerdPatch+numbered("  k%d = 1\n", 2000)).findings())
	for _, text := range []string{
		numbered("  k%d = 1\n", 2001), numbered("  [t%d]\n", 2001),
		"  a = {" + numbered("k%d = 1, ", 2000) + "z = 1}", "  " + numbered("k%d.", 2000) + "z = 1",
	} {
		p := paste(t, "v1.14", containerdPatch+text)
		p.finding(1, "more than 2000 keys")
		p.requireTolerated()
	}
	require.Len(t, paste(t, "v1.14", kubeletPatch+numbered("  k%d: 1\n", 1000)).findings(), 20)
	paste(t, "v1.14", kubeletPatch+numbered("  k%d: 1\n", 1001)).finding(3, "more than 1000 kubelet settings")
	require.Len(t, paste(t, "v1.14", ofKind+"KubeNodeConfig\ntaints:\n"+numbered("  k%d: a:NoSchedule\n", 100)).findings(), 20)
}

func BenchmarkManySettings(b *testing.B) {
	run := func(name, head, line string, count, findings int) {
		p := paste(b, "v1.14", head+numbered(line, count))
		require.Len(b, p.findings(), findings)
		b.Run(fmt.Sprint(name, "_", count), func(b *testing.B) {
			p.TB = b
			defer cputime.Of(b)()
			for b.Loop() {
				p.findings()
			}
		})
	}
	for count, findings := range map[int]int{200: 0, 2_000: 0, 10_000: 1, 100_000: 1} {
		run("toml", containerdPatch, "  k%06d = 1\n", count, findings)
	}
	for count, findings := range map[int]int{100: 20, 1_000: 20, 9_000: 1} {
		run("kubelet", kubeletPatch, "  k%06d: 1\n", count, findings)
	}
}
