package soak

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// rewordedDays is how many cases of the everyday sample the default run plays twice.
const rewordedDays = 6

// TestRewordedHistories changes the cause of every message that is stored, and expects the same calls.
// The user must still understand it, so it gets other first words and capital letters, and keeps its remedies.
// With -soak.shard, it plays that part of the whole sample.
func TestRewordedHistories(t *testing.T) {
	t.Parallel()
	sample := everyPair(everydayTable())
	part := fmt.Sprintf("1/%d", len(sample)/rewordedDays)
	for _, c := range shardOf(t, sample, cmp.Or(*shard, part)) {
		t.Run(c.name(), func(t *testing.T) {
			t.Parallel()
			var reworded atomic.Int64
			reword := writing(func(s *clusterstate.State) {
				s.RewriteMessages(func(m diag.Message) diag.Message {
					reworded.Add(1)
					const opening = "IN OTHER WORDS, "
					return m.WithCause(opening + strings.TrimPrefix(strings.ToUpper(display.Cause(m)), opening))
				})
			})
			want := callsOfDay(t, c, sabotage{})
			require.NotEmpty(t, want)
			require.Equal(t, want, callsOfDay(t, c, reword))
			require.Positive(t, reworded.Load())
		})
	}
}

// callsOfDay returns the changing calls that each machine has accepted, in their order.
func callsOfDay(t *testing.T, c dayCase, with sabotage) map[string][]string {
	var world *World
	failure, _ := playDay(t, c, func(s *scenario) {
		world = s.w
		s.w.spoil = with.spoil
		s.unreported = true // The monitor compares the words of some reports.
	})
	require.Zero(t, failure)
	calls := map[string][]string{}
	for _, call := range world.cluster("prod").Journal {
		calls[call.Machine.Name] = append(calls[call.Machine.Name], call.Method+" "+call.Action)
	}
	return calls
}
