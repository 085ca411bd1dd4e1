package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTable(t *testing.T) {
	results := parseLog(`date: 2026-01-02
cores: 2
go: go1.26
cpu: Some CPU
BenchmarkX/a-2   	 1	3000000000 ns/op	 200 cpu-ms/op	 7.4 MiB-anonymous
load: 1.25
BenchmarkX/b   	 1	2000000000 ns/op	 0.8 cpu-s-commit
BenchmarkX/c-2   	 --- FAIL: BenchmarkX/c
load: 0.5
`)
	require.Equal(t, `Measured on 2026-01-02 with go1.26 on 2 cores (Some CPU), at load averages of 0.5 to 1.2.

| Task | Time | Memory | Compared with | Ratio | Target |
|---|---|---|---|---|---|
| wall | 3.0 s | 7 MiB | b: 2.0 s | 1.50 | 1.1, **missed** |
| cpu | 800 ms CPU |  | a: 200 ms CPU | 4.00 | 4, met |
| failed | not measured |  | a: 3.0 s |  |  |
| no peer | 3.0 s |  | c: not measured |  |  |
`, results.table([]row{
		{title: "wall", time: figure{"X/a", wall}, memory: anonymous, peer: figure{"X/b", wall}, peerTitle: "b", target: 1.1},
		{title: "cpu", time: figure{"X/b", "cpu-s-commit"}, peer: figure{"X/a", cpu}, peerTitle: "a", target: 4},
		{title: "failed", time: figure{"X/c", wall}, peer: figure{"X/a", wall}, peerTitle: "a", target: 1},
		{title: "no peer", time: figure{"X/a", wall}, peer: figure{"X/c", wall}, peerTitle: "c", target: 1},
	}))
}

func TestTable_RequestsAndEarlierMemory(t *testing.T) {
	results := parseLog(`BenchmarkAge/a/ichor 1 100 cpu-ms/op 30 MiB-anonymous 12 requests-in-sequence
BenchmarkAge/a/peer 1 100 cpu-ms/op 60 requests-in-sequence
BenchmarkAge/a/before 1 40 MiB-anonymous
BenchmarkAge/b/ichor 1 200 cpu-ms/op 50 MiB-anonymous 13 requests-in-sequence
BenchmarkAge/b/peer 1 100 cpu-ms/op
BenchmarkAge/b/before 1 40 MiB-anonymous
`)
	wanted := append(commandRows([]command{{args: "a", daily: true}, {args: "b", daily: true}}, "", ""), ageRow("c", "a", "p", 0.3).in(requests, requests))
	_, got, _ := strings.Cut(results.table(wanted), "\n\n")
	require.Equal(t, `| Task | Time | Memory | Compared with | Ratio | Target | Requests in sequence |
|---|---|---|---|---|---|---|
| a | 100 ms CPU | 30 MiB (40 before) | A new fleet: 100 ms CPU | 1.00 | 1.5, met | 12 of 12, met |
| b | 200 ms CPU | 50 MiB (40 before), **missed** | A new fleet: 100 ms CPU | 2.00 | 1.5, **missed** | 13 of 12, **missed** |
| c | 12 requests | 30 MiB (40 before) | p: 60 requests | 0.20 | 0.3, met | 12 |
`, strings.ReplaceAll(got, "`", ""))
}

// Each table is measured and written alone.
func TestWritePage(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/dev/benchmarks.md")
	require.NoError(t, err)
	for _, table := range tables {
		require.Equal(t, table.name, choose(table.name)[0].name)
		page := filepath.Join(t.TempDir(), "page.md")
		require.NoError(t, os.WriteFile(page, manual, 0o600))
		require.ErrorContains(t, writePage(page, table, parseLog("")), "not measured")

		var log strings.Builder
		for _, r := range table.rows {
			fmt.Fprintf(&log, "Benchmark%s 1 5 %s\nBenchmark%s 1 5 %s\n", r.time.benchmark, r.time.unit, r.peer.benchmark, r.peer.unit)
		}
		results := parseLog(log.String())
		require.NoError(t, writePage(page, table, results))
		written, err := os.ReadFile(page)
		require.NoError(t, err)
		begin, end := table.markers()
		above, _, _ := strings.Cut(string(manual), begin)
		_, below, _ := strings.Cut(string(manual), end)
		require.Equal(t, above+begin+results.table(table.rows)+end+below, string(written))

		require.NoError(t, os.WriteFile(page, []byte(end+begin), 0o600))
		require.ErrorContains(t, writePage(page, table, results), "needs the lines")
	}
	require.Empty(t, choose("import")[0].name, "some rows of a table are only printed")
}

// A row must run everything that it shows, also with -only.
func TestRows_RunTheirBenchmarks(t *testing.T) {
	runs := func(j job, benchmark string) bool {
		names := strings.Split("Benchmark"+benchmark, "/")
		for n, pattern := range strings.Split(j.pattern, "/") {
			if n >= len(names) || !regexp.MustCompile(pattern).MatchString(names[n]) {
				return false
			}
		}
		return true
	}
	for _, r := range slices.Concat(rows, ageRows) {
		for _, f := range []figure{r.time, r.peer} {
			require.True(t, f == figure{} || slices.ContainsFunc(r.jobs, func(j job) bool { return runs(j, f.benchmark) }), "%s: %v", r.title, f)
		}
	}
	require.Len(t, jobsOf(rows[:3]), 2, "rows share their jobs")
}
