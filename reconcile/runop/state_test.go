package runop

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func TestSignedFor(t *testing.T) {
	plain, adopted := &statefile.State{}, &statefile.State{StateID: "recorded"}
	overtaken := &statefile.State{Machines: map[string]*statefile.MachineState{"cp-1": {Ready: statefile.Condition{Reason: "ManagedElsewhere"}}}}
	for name, c := range map[string]struct {
		kind    schema.OperationKind
		options Options
		want    string
	}{
		"without --state":             {schema.OperationAdopt, Options{}, ""},
		"an ordinary cluster":         {schema.OperationNode, Options{State: plain, StateID: "own"}, ""},
		"a restore without an agent":  {schema.OperationEtcdRestore, Options{State: plain, StateID: "own"}, "own"},
		"a restore by an older agent": {schema.OperationEtcdRestore, Options{State: plain}, ""},
		"an agent that has adopted":   {schema.OperationNode, Options{State: adopted}, "recorded"},
		"a state that was moved":      {schema.OperationNode, Options{State: adopted, StateID: "own"}, "own"},
		"a new laptop":                {schema.OperationNode, Options{StateID: "own"}, "own"},
		"a laptop that returns":       {schema.OperationNode, Options{State: overtaken, StateID: "own"}, "own"},
	} {
		require.Equal(t, c.want, signedFor(c.kind, c.options), name)
	}
}
