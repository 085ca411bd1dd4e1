package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRefusal_RevertLeavesOtherClustersAlone(t *testing.T) {
	const own, other = "clusters/prod/cluster.yaml", "clusters/lab/cluster.yaml"
	pause := func(text string) string {
		return strings.Replace(text, "metadata: {", "metadata: {annotations: {ichor.maesh.dev/paused: repair}, ", 1)
	}
	for name, c := range map[string]struct {
		later      func(string) string
		paths      []string
		hasCommand bool
	}{
		"a comment":                {later: func(text string) string { return text + "# later\n" }, hasCommand: true},
		"a pause":                  {later: pause},
		"an upgrade":               {later: func(text string) string { return strings.Replace(text, "v1.13.6", "v1.13.7", 1) }},
		"a pause outside the path": {later: pause, paths: []string{"clusters/prod"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, "prod", "lab")
			config := b.config()
			config.Paths = c.paths

			b.write(own, b.read(own)+"  noSuchField: 1\n")
			b.write(other, b.read(other)+"# a note\n")
			refused := b.source.Push(b.files)
			require.NotEqual(t, b.read(other), c.later(b.read(other)))
			b.write(other, c.later(b.read(other)))
			later := b.source.Push(b.files)

			w := newWorker(New(config), "prod")
			changes := w.history.tracer.Reverts(&clusterstate.RefusedRevision{Commit: later, Origins: []string{refused}})
			if c.hasCommand {
				require.Equal(t, &statefile.HeldChanges{later: {later, refused}}, changes)
			} else {
				require.Nil(t, changes)
			}
		})
	}
}
