package activity

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

var update = flag.Bool("update", false, "rewrite testdata/table.txt")

type condition struct {
	Name  string
	State *clusterstate.State
}

func conditions(t *testing.T) (list []condition) {
	data, err := os.ReadFile("testdata/conditions.yaml")
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(data, &list))
	return list
}

func TestTable_Golden(t *testing.T) {
	works := slices.Clone(Own)
	for _, typ := range schema.OperationTypes() {
		if typ.Target != schema.TargetOperation {
			works = append(works, Of(typ.Kind, typ.Action))
		}
	}
	var out strings.Builder
	out.WriteString("# What each activity does to each kind of work. Pause, resume and cancel are always accepted.\n" +
		"# .  admits it\n# q  queues it for its turn\n# H  holds it until the activity ends\n# S  stops it: the operation pauses when its turn comes\n\n")
	const width = 52
	for n, w := range works {
		fmt.Fprintf(&out, "%*s%s%s\n", width, "", strings.Repeat("| ", n), w)
	}
	for _, c := range conditions(t) {
		fmt.Fprintf(&out, "%-*s", width-1, c.Name)
		for _, w := range works {
			cell := "."
			for _, effect := range []Effect{Queues, Stops, Holds} {
				if Check(c.State, effect, w, nil).Why != diag.None {
					cell = map[Effect]string{Queues: "q", Stops: "S", Holds: "H"}[effect]
				}
			}
			out.WriteString(" " + cell)
		}
		out.WriteString("\n")
	}
	if *update {
		require.NoError(t, os.WriteFile("testdata/table.txt", []byte(out.String()), 0o644))
	}
	want, err := os.ReadFile("testdata/table.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), out.String(), "run with -update and review the diff")
}

func TestTable_EveryRowHasAnExample(t *testing.T) {
	examples := conditions(t)
	for n, r := range table {
		require.True(t, slices.ContainsFunc(examples, func(c condition) bool { return r.find(c.State).Why != diag.None }), "row %d (%s)", n, r.activity)
	}
}

func TestCheck_OperationIsNotHeldByItself(t *testing.T) {
	for _, c := range conditions(t) {
		if n := len(c.State.Operations); n > 0 {
			op := c.State.Operations[n-1]
			for _, effect := range []Effect{Holds, Queues} {
				require.Zero(t, Check(c.State, effect, Of(op.Kind, op.Action), op), c.Name)
			}
		}
	}
}

func TestCheck_PausedOperationsDoNotHoldEachOther(t *testing.T) {
	first := &clusterstate.OperationState{Name: "first", Kind: "node", Action: schema.ActionReboot, Phase: clusterstate.OperationPaused}
	second := *first
	s := &clusterstate.State{Operations: []*clusterstate.OperationState{first, &second}}
	require.Zero(t, Check(s, Holds, Of(second.Kind, second.Action), &second))
	second.Phase = clusterstate.OperationPending
	require.Same(t, first, Check(s, Holds, Of(second.Kind, second.Action), &second).Operation)
}
