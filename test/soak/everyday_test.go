package soak

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestEverydayHistories plays a sample of the table of ordinary days, or a shard of all of it.
func TestEverydayHistories(t *testing.T) {
	t.Parallel()
	cases := everyPair(everydayTable())
	if *shard != "" {
		cases = shardOf(t, everydayTable(), *shard)
	}
	known := readKnownDays(t)
	var mu sync.Mutex
	counts := map[dayCause]int{}
	t.Cleanup(func() {
		for _, cause := range slices.Sorted(maps.Keys(counts)) {
			fmt.Printf("everyday: %d cases: %s\n", counts[cause], cause)
		}
	})
	for _, c := range cases {
		t.Run(c.name(), func(t *testing.T) {
			t.Parallel()
			failure, history := playDay(t, c, func(s *scenario) { s.w.migrates = true })
			mu.Lock()
			counts[cmp.Or(failure.cause, "passed")]++
			mu.Unlock()
			if *verbose {
				fmt.Println(history)
			}
			switch expected := known.causeOf(c); {
			case failure.cause == expected:
			case failure.cause == "":
				t.Errorf("the case passes, so remove it from %s", knownDaysFile)
			default:
				t.Errorf("%s: %s\nreplay it with: make everyday CASE=%s V=1", failure.cause, failure.text, c.name())
			}
		})
	}
}

// playDay returns the zero failure if the day ends well.
func playDay(t *testing.T, c dayCase, options ...func(*scenario)) (failure dayFailure, history string) {
	setup := append(slices.Clone(options), c.shape.setUp)
	if c.task.sdBoot {
		setup = append(setup, withSDBoot)
	}
	if c.task.start != nil {
		setup = append(setup, c.task.start)
	}
	if c.trouble.name == troubleStaging {
		setup = append(setup, withUnfollowedStaging)
	}
	if c.driver == "apply" {
		setup = append(setup, withoutAgent)
	}
	play(t, c.shape.controlPlanes, c.shape.workers, func(s *scenario) {
		d := &day{reader: &reader{scenario: s}, dayCase: c, dayWatch: dayWatch{leaving: map[string]running{}}}
		d.live()
		history = s.w.history()
		s.locked(func() { failure = *cmp.Or(d.failure, &dayFailure{}) })
	}, setup...)
	return failure, history
}

// knownDaysFile lists the cases that are known to fail. Each line has a pattern of names and their cause.
const knownDaysFile = "testdata/everyday-known.txt"

type knownDay struct {
	pattern string
	cause   dayCause
}

type knownDays []knownDay

func readKnownDays(t *testing.T) (known knownDays) {
	text, err := os.ReadFile(knownDaysFile)
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		require.Len(t, fields, 2, line)
		known = append(known, knownDay{fields[0], dayCause(fields[1])})
	}
	return known
}

func (k knownDay) matches(c dayCase) bool {
	matches, _ := path.Match(k.pattern, c.name())
	return matches
}

// causeOf returns how a case is known to fail, or "".
func (known knownDays) causeOf(c dayCase) dayCause {
	for _, k := range known {
		if k.matches(c) {
			return k.cause
		}
	}
	return ""
}

func TestEveryday_KnownFailuresNameCases(t *testing.T) {
	t.Parallel()
	table := everydayTable()
	for _, k := range readKnownDays(t) {
		require.True(t, slices.ContainsFunc(table, k.matches), "%s matches no case", k.pattern)
	}
}

func TestEveryday_SampleHasEveryPair(t *testing.T) {
	t.Parallel()
	table := everydayTable()
	sample := everyPair(table)
	for _, c := range table {
		choices := c.choices()
		for first := range choices {
			for second := range first {
				shares := func(other dayCase) bool {
					return other.choices()[first] == choices[first] && other.choices()[second] == choices[second]
				}
				require.True(t, slices.ContainsFunc(sample, shares), "no case has %s and %s", choices[first], choices[second])
			}
		}
	}
}
