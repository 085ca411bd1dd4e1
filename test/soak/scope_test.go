package soak

import (
	"cmp"
	"flag"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

var shard = flag.String("soak.shard", "", "run part I of N of the small scope or the everyday table, as I/N, instead of its sample")

// sampleShard has 22 cases. Its step is a prime, so they differ in their stages and in both interruptions.
const sampleShard = "1/131"

// shardOf returns part I of N of a table, for a shard of the form I/N.
func shardOf[Case any](t *testing.T, table []Case, shard string) (cases []Case) {
	var part, parts int
	_, err := fmt.Sscanf(shard, "%d/%d", &part, &parts)
	require.True(t, err == nil && 1 <= part && part <= parts, "the shard %q is not I/N with 1 <= I <= N", shard)
	for n := part - 1; n < len(table); n += parts {
		cases = append(cases, table[n])
	}
	return cases
}

// TestScopeHistories runs a shard of the small scope.
func TestScopeHistories(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	sum := newSummary()
	t.Cleanup(func() { fmt.Printf("scope: %d cases: %s\n", sum.seeds, sum.verdict()) })
	for _, c := range shardOf(t, smallScope(), cmp.Or(*shard, sampleShard)) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			options := Options{Replay: c.record, Strict: *strict}
			result := history(t, c.record.Seed, sharedKeys(t), options)
			mu.Lock()
			sum.add(result)
			mu.Unlock()
			if len(result.quality) > 0 {
				fmt.Printf("scope: %s breaks quality rules: %v\n", c.name, result.quality)
			}
			report(t, result, options, "replay it with: make scope CASE='"+c.name+"'")
			require.Empty(t, result.Missed, "the case did not reach its stage")
		})
	}
}

func TestSmallScope_HasEveryCaseOnce(t *testing.T) {
	t.Parallel()
	names := map[string]bool{}
	for _, c := range smallScope() {
		names[c.name] = true
	}
	n := len(interruptions())
	require.Len(t, names, 2*(len(works())+1)*(n+n*n))
}
