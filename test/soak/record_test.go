package soak

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func parseRecord(t *testing.T, data []byte) *Record {
	t.Helper()
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	var h Record
	require.NoError(t, decoder.Decode(&h))
	return &h
}

// TestStoredHistories replays the records of past failures. One named *.strict.yaml must not break a quality rule either.
func TestStoredHistories(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/histories/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".yaml")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			data, err := os.ReadFile(file)
			require.NoError(t, err)
			h := parseRecord(t, data)
			options := Options{Replay: h, Strict: strings.HasSuffix(name, ".strict")}
			result := history(t, h.Seed, sharedKeys(t), options)
			report(t, result, options, "it is "+file)
			require.Empty(t, result.Missed, "the record no longer does what it says")
		})
	}
}

func TestActions_NameEveryEvent(t *testing.T) {
	t.Parallel()
	r := &run{w: &World{spools: "set"}, breaks: true, frozen: true}
	for n, e := range slices.Concat(r.usual(), observeEvents(true), faultFreeEvents()) {
		require.NotEmpty(t, e.name(), "event %d", n)
	}
	for _, w := range works() {
		for _, start := range w.starts {
			require.Contains(t, triggers(), start)
		}
	}
}

func TestChooser_ReplayIgnoresTheGenerator(t *testing.T) {
	t.Parallel()
	ask := func(r *run) []any {
		return []any{r.oneIn(2, "a"), r.oneIn(2, "a"), r.oneOf("b", "x", "y", "z"), r.seconds("c", -5, 100), r.callsFromNow(9)}
	}
	for seed := range uint64(20) {
		drawing := &run{lot: lotOf(seed, 0)}
		made := drawing.chooseFrom(nil)
		want := ask(drawing)
		replaying := &run{lot: lotOf(seed, 1), replay: &Record{}}
		replaying.chooseFrom(made)
		require.Equal(t, want, ask(replaying))
	}
}
