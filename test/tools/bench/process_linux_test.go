package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// measured is what a process and its children used.
type measured struct {
	anonymous       int64 // KiB
	took, processor time.Duration
	// requests counts those to the store, in sequence.
	requests int
}

// best combines two runs into their shortest times, fewest requests and highest memory. was may be zero.
func (m measured) best(was measured) measured {
	was = cmp.Or(was, m)
	return measured{max(m.anonymous, was.anonymous), min(m.took, was.took), min(m.processor, was.processor), min(m.requests, was.requests)}
}

// report replaces the figures of a benchmark with ones that were measured before it.
func (m measured) report(b *testing.B) {
	for b.Loop() {
	}
	b.ReportMetric(float64(m.took.Nanoseconds()), wall)
	b.ReportMetric(float64(m.processor.Milliseconds()), cpu)
	if m.anonymous > 0 {
		b.ReportMetric(float64(m.anonymous>>10), anonymous)
	}
	if m.requests > 0 {
		b.ReportMetric(float64(m.requests), requests)
	}
}

// alternate runs commands in turn, so that a change in load affects them alike. It reports the
// shortest times and the highest memory of each as a sub-benchmark.
func alternate(b *testing.B, names []string, command func(name string) *exec.Cmd) {
	const rounds = 3
	best := map[string]measured{}
	for range rounds {
		for _, name := range names {
			best[name] = watch(b, command(name)).best(best[name])
		}
	}
	for _, name := range names {
		b.Run(name, best[name].report)
	}
}

const (
	smallSnapshot = 1 << 20
	largeSnapshot = 2 << 30
	// growthLimit is how many more MiB the large snapshot may need than the small one.
	growthLimit = 64
)

func reportGrowth(b *testing.B, small, large measured) {
	large.report(b)
	if growth := (large.anonymous - small.anonymous) >> 10; growth >= growthLimit {
		b.Fatalf("memory grew by %d MiB with the size of the snapshot", growth)
	}
}

// watch runs a command that must succeed.
func watch(b *testing.B, command *exec.Cmd) measured {
	b.Helper()
	var out bytes.Buffer
	command.Stdout, command.Stderr = &out, &out
	if err := command.Start(); err != nil {
		b.Fatal(err)
	}
	m, err := sample(command)
	if err != nil {
		b.Fatalf("%s: %v\n%s", command, err, out.String())
	}
	return m
}

// sample waits for a command that has just started, and samples its memory. Maxrss would include that of this process at the fork.
func sample(command *exec.Cmd) (measured, error) {
	began := time.Now()
	done := make(chan error, 1)
	go func() { done <- command.Wait() }()
	look := time.NewTicker(2 * time.Millisecond)
	defer look.Stop()
	var most int64
	for {
		select {
		case err := <-done:
			return measured{anonymous: most, took: time.Since(began), processor: command.ProcessState.UserTime() + command.ProcessState.SystemTime()}, err
		case <-look.C:
			most = max(most, anonymousOf(command.Process.Pid))
		}
	}
}

// anonymousOf is the anonymous memory of a process and its children in KiB.
func anonymousOf(pid int) int64 {
	var sum int64
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	for line := range strings.Lines(string(status)) {
		if value, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			kib, _ := strconv.ParseInt(strings.Fields(value)[0], 10, 64)
			sum += kib
		}
	}
	for _, child := range childrenOf(pid) {
		if !sharesMemory(pid, child) {
			sum += anonymousOf(child)
		}
	}
	return sum
}

func childrenOf(pid int) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for _, child := range strings.Fields(string(children)) {
			if n, err := strconv.Atoi(child); err == nil {
				pids = append(pids, n)
			}
		}
	}
	return pids
}

// sharesMemory reports whether a child has not yet called exec, and so reports its parent's memory.
func sharesMemory(parent, child int) bool {
	own, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", parent)) // Either may have ended.
	other, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", child))
	return bytes.Equal(own, other)
}
