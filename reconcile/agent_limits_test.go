package reconcile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// nestedAliases is a small patch that expands to billions of values.
func nestedAliases() string {
	text := "machine:\n  kubelet:\n    extraConfig:\n      x0: &a0 [a,a,a,a,a,a,a,a,a]\n"
	for n := range 9 {
		text += fmt.Sprintf("      x%d: &a%[1]d [%s]\n", n+1, strings.Repeat(fmt.Sprintf("*a%d,", n), 9))
	}
	return text
}

func TestAgent_OversizedPatchStopsOnlyItsCluster(t *testing.T) {
	b := newBench(t, "prod", "staging")
	b.write(prodFile, b.read(prodFile)+"  patches: {all: [{file: big.patch}]}\n")
	b.write("clusters/prod/big.patch", "")
	b.run(nil)
	require.Empty(t, b.verdictOn())
	for text, want := range map[string]string{nestedAliases(): "big.patch:8:", b.key.Encrypt(nestedAliases()): "line 8 of the decrypted file"} {
		b.write("clusters/prod/big.patch", text)
		verdict := b.verdictOn()
		require.Contains(t, verdict, "the YAML expands to more than")
		require.Contains(t, verdict, want)
		b.until("staging", applied(b.cluster("prod").State.Revision.Observed))
	}
}

func TestAgent_OversizedPatchKeepsBackups(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, inner *lab) {
		l := newRestoreLab(inner)
		l.replace(labCluster, "  install:", "  patches: {all: [{file: big.patch}]}\n  install:")
		l.fleet.write("clusters/prod/big.patch", nestedAliases())
		l.source.Push(l.fleet.files)
		report := l.agent(func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Revision.Refused != nil
		})
		require.Contains(t, report.Clusters[0].State.Revision.Refused.Findings[0], "the YAML expands to more than")

		before := l.contents().Snapshots[0]
		l.turn(24 * time.Hour)
		l.agent(func(Report) bool { return l.contents().Snapshots[0].Time.After(before.Time) })
	})
}

// Earlier releases applied patches that exceed today's limits.
func TestStricterLimits_KeepBackupsAndRestores(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, inner *lab) {
		const name = "clusters/prod/big.patch"
		inner.replace(labCluster, "  install:", "  patches: {all: [{file: big.patch}]}\n  install:")
		inner.fleet.write(name, "")
		inner.amend()
		l := newRestoreLab(inner)
		l.fleet.files[name].Data = []byte(nestedAliases()) // The applied commit shares this file.
		l.agent(func(r Report) bool { return strings.Contains(fmt.Sprint(r.Problems()), "the YAML expands") })
		l.backsUpAndRestores()
	})
}
