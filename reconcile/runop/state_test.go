package runop

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestSignedFor(t *testing.T) {
	plain, adopted := &clusterstate.State{}, &clusterstate.State{StateID: "recorded"}
	for name, c := range map[string]struct {
		options Options
		want    string
	}{
		"without --state":           {Options{}, ""},
		"without an agent":          {Options{State: plain, StateID: "own"}, "own"},
		"an agent":                  {Options{State: plain}, ""},
		"an agent that has adopted": {Options{State: adopted}, "recorded"},
		"a state that was moved":    {Options{State: adopted, StateID: "own"}, "own"},
		"a new laptop":              {Options{StateID: "own"}, "own"},
	} {
		require.Equal(t, c.want, signedFor(c.options), name)
	}
}
