package soak

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	seeds     = flag.Int("soak.seeds", 0, "how many consecutive seeds are run instead of coveringSeeds")
	first     = flag.Uint64("soak.first", 1, "the first seed")
	only      = flag.String("soak.only", "", "let only these events of a history happen: their numbers, with commas between them")
	restores  = flag.Bool("soak.restores", false, "let every cluster have backups, and be restored from them")
	frozen    = flag.Bool("soak.frozen", false, "let agents freeze often and long")
	hosted    = flag.Bool("soak.hosted", false, "let agents live on control planes")
	reference = flag.Bool("soak.reference", false, "shape the first cluster like the reference cluster")
	breaks    = flag.Bool("soak.breaks", false, "add the events that need a repair")
	parallel  = flag.Bool("soak.parallel", false, "change workers in waves")
	busy      = flag.Bool("soak.busy", false, "add workloads that changes can hurt")
	calm      = flag.Bool("soak.calm", false, "leave out the faults that are not aimed at work")
	applies   = flag.Bool("soak.apply", false, "replace the agents with runs of 'ichor apply'")
	observe   = flag.Bool("soak.observe", false, "let the events happen in observe mode")
	slow      = flag.Bool("soak.slow", false, "make the machines ten times slower")
	small     = flag.Bool("soak.small", false, "use small clusters, and no lasting faults")
	full      = flag.Bool("soak.full", false, "keep all events of each seed")
	strict    = flag.Bool("soak.strict", false, "let the breach of a quality rule fail a history too")
	serious   = flag.Bool("soak.serious", false, "fail only for a serious harm, and print the other failures")
	minimize  = flag.Bool("soak.shrink", true, "search for the shortest history that fails in the same way")
	verbose   = flag.Bool("soak.v", false, "print every history, and the agents' logs of one that failed")
)

// madeKeys are made once: to make them takes longer than many a history.
var madeKeys = sync.OnceValues(NewKeys)

func sharedKeys(t *testing.T) *Keys {
	t.Helper()
	keys, err := madeKeys()
	require.NoError(t, err)
	return keys
}

// history runs one seed in a bubble of its own.
func history(t *testing.T, seed uint64, keys *Keys, options Options) (result *Result) {
	synctest.Test(t, func(*testing.T) {
		result = Run(seed, keys, options)
		time.Sleep(2 * time.Minute) // calls that were sent late come to their end
	})
	return result
}

// asked are the options that the flags ask for.
func asked(t *testing.T) Options {
	t.Helper()
	options := Options{Restores: *restores, Frozen: *frozen, Hosted: *hosted, Slow: *slow, Reference: *reference, Breaks: *breaks, Observe: *observe, Parallel: *parallel, Calm: *calm, Busy: *busy, Apply: *applies, Small: *small, Full: *full, Strict: *strict, SeriousOnly: *serious}
	for _, number := range strings.FieldsFunc(*only, func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(number)
		require.NoError(t, err)
		options.Only = append(options.Only, n)
	}
	return options
}

// command replays a history.
func command(seed uint64, options Options) string {
	text := fmt.Sprintf("make soak SEEDS=1 FIRST=%d", seed)
	if options.Restores {
		text += " RESTORES=1"
	}
	if options.Frozen {
		text += " FROZEN=1"
	}
	if options.Hosted {
		text += " HOSTED=1"
	}
	if options.Reference {
		text += " REFERENCE=1"
	}
	if options.Breaks {
		text += " BREAKS=1"
	}
	if options.Parallel {
		text += " PARALLEL=1"
	}
	if options.Calm {
		text += " CALM=1"
	}
	if options.Busy {
		text += " BUSY=1"
	}
	if options.Apply {
		text += " APPLY=1"
	}
	if options.Observe {
		text += " OBSERVE=1"
	}
	if options.Slow {
		text += " SLOW=1"
	}
	if !options.Small {
		text += " LARGE=1"
	}
	if options.Full {
		text += " FULL=1"
	}
	if options.Strict {
		text += " STRICT=1"
	}
	if options.SeriousOnly {
		text += " SERIOUS=1"
	}
	switch {
	case options.Only == nil:
	case len(options.Only) == 0:
		text += " ONLY=0"
	default:
		text += " ONLY=" + strings.Trim(strings.ReplaceAll(fmt.Sprint(options.Only), " ", ","), "[]")
	}
	return text
}

// TestHistories_AreDeterministic runs a seed, and then its record: a failure must be there again when it is looked at.
func TestHistories_AreDeterministic(t *testing.T) {
	t.Parallel()
	keys := sharedKeys(t)
	const seed = 32
	faults := []event{saying((*run).kill), saying((*run).freeze), {3, (*run).storeFault}, saying((*run).heal), saying((*run).pushLive), saying((*run).signReboot)}
	for pattern, options := range map[string]Options{"aimed: ": {}, " dies (at once|before|after)": {events: faults}} {
		result := history(t, seed, keys, options)
		require.Regexp(t, pattern, result.History)
		if options.events != nil {
			require.Positive(t, result.Faults["agent frozen"])
			require.Contains(t, result.History, ": flaky")
		}
		replayed := history(t, seed, keys, Options{Replay: parseRecord(t, []byte(result.Record.String()))})
		require.Equal(t, happened(t, result)[1:], happened(t, replayed)[1:]) // The first line also names features of the generator.
		require.Equal(t, result.Record, replayed.Record)
	}
}

// happening is a line of a history.
type happening struct {
	at   time.Duration
	what string
}

// happened returns the lines of a history, sorted by time and then by text. Lines of one instant
// have no defined order.
func happened(t *testing.T, r *Result) (list []happening) {
	t.Helper()
	for line := range strings.Lines(r.History) {
		at, what, found := strings.Cut(strings.TrimSpace(line), "  ")
		require.True(t, found, line)
		after, err := time.ParseDuration(at)
		require.NoError(t, err)
		list = append(list, happening{after, what})
	}
	slices.SortFunc(list, func(a, b happening) int { return cmp.Or(cmp.Compare(a.at, b.at), strings.Compare(a.what, b.what)) })
	return list
}

// coveringSeeds exercise the most rules, calls and faults of a batch. 'make soak LARGE=1' prints a new choice.
var coveringSeeds = []uint64{7009, 7054, 7015, 7047, 7010, 7003}

// coveredRules must each apply in one of coveringSeeds. A new kind of event changes every history.
var coveredRules = []string{"held rollout", "hurting change", "canary", "cordon", "drain", "stop", "call of an apply against its plan", "ten-minute fault (machine)"}

// TestRandomHistories runs clusters of modelled machines through random histories.
func TestRandomHistories(t *testing.T) {
	t.Parallel()
	if *seeds > 0 {
		var batch []uint64
		for n := range uint64(*seeds) {
			batch = append(batch, *first+n)
		}
		sum := runSeeds(t, batch, asked(t))
		fmt.Printf("soak: these seeds cover the most: %v\n", chooseSeeds(sum.bySeed, len(coveringSeeds)))
		return
	}
	if testing.Short() {
		runSeeds(t, coveringSeeds[:2], Options{})
		return
	}
	sum := runSeeds(t, coveringSeeds, Options{})
	for _, rule := range coveredRules {
		require.Positive(t, sum.checked[rule], "no history exercises the rule %q; if the events have changed, take coveringSeeds from 'make soak LARGE=1'", rule)
	}
}

// runSeeds runs one history on each core, and prints their summary.
func runSeeds(t *testing.T, batch []uint64, options Options) *summary {
	keys := sharedKeys(t)
	began := time.Now()
	sum := newSummary()
	var next atomic.Int64
	var mu sync.Mutex
	var group sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() {
			for n := next.Add(1) - 1; n < int64(len(batch)); n = next.Add(1) - 1 {
				result := runSeed(t, batch[n], keys, options)
				mu.Lock()
				if sum.add(result); sum.seeds%50 == 0 {
					fmt.Printf("soak: %d seeds so far, in %s: %d failed\n", sum.seeds, time.Since(began).Round(time.Second), sum.failed)
				}
				mu.Unlock()
			}
		})
	}
	group.Wait()
	fmt.Fprintf(os.Stdout, "soak: %d of %d seeds, first seed %d, in %s: %s\n", sum.seeds, len(batch), batch[0], time.Since(began).Round(time.Second), sum)
	return sum
}

// runSeed runs a history, and reports its failure. One that a test has chosen the events for is strict.
func runSeed(t *testing.T, seed uint64, keys *Keys, options Options) *Result {
	options.Strict = options.Strict || options.events != nil
	result := history(t, seed, keys, options)
	report(t, result, options, "replay it with: "+command(seed, options))
	return result
}

// failsTest reports whether the result of a history fails its test.
func failsTest(result *Result, options Options) bool {
	if options.SeriousOnly {
		return result.rule.serious()
	}
	return result.Failed()
}

// report prints a failed history with the smallest record that fails by the same rule, and applies [failsTest].
// The nightly job copies that record from the log.
func report(t *testing.T, result *Result, options Options, hint string) {
	t.Helper()
	if *verbose || result.Failed() {
		fmt.Println(result.History)
	}
	if !result.Failed() {
		if *verbose {
			fmt.Printf("---\n%s...\n", result.Record)
		}
		return
	}
	if *verbose {
		fmt.Println(result.Logs)
	}
	t.Logf("seed %d (%s) fails the %s rule %q:\nbroken: %q\nnot converged: %q\n%s",
		result.Seed, result.Shape, classes[result.rule], result.rule, result.Broken, result.Unsettled, hint)
	if failsTest(result, options) {
		t.Fail()
	}
	if *minimize {
		seriousOnly := options.SeriousOnly && result.rule.serious() // Other replays can end at their first breach.
		result = shrink(result, func(h *Record) *Result {
			return history(t, h.Seed, sharedKeys(t), Options{Replay: h, Strict: options.Strict, SeriousOnly: seriousOnly})
		})
		fmt.Printf("the smallest history that fails so:\n%s\nbroken: %q\nnot converged: %q\n", result.History, result.Broken, result.Unsettled)
	}
	fmt.Printf("store this in testdata/histories:\n---\n# Seed %d broke the rule %s.\n%s...\n", result.Seed, result.rule, result.Record)
}
