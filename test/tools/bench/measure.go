package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// job is one run of `go test -bench`. Each has a process of its own, so that its memory is its own.
// The pattern may also name a test that prints a benchmark's result.
type job struct{ pkg, pattern, count string }

// measure runs the jobs of the rows in turn. A job that fails does not stop the others.
func measure(ctx context.Context, wanted []row, log io.Writer) (failed error) {
	fmt.Fprintf(log, "date: %s\ncores: %d\ngo: %s\n", time.Now().UTC().Format(time.DateOnly), runtime.NumCPU(), runtime.Version())
	for _, j := range jobsOf(wanted) {
		command := exec.CommandContext(ctx, "go", "test", "-vet=off", "-ldflags=-s", "-timeout=2h", "-run="+j.pattern,
			"-bench="+j.pattern, "-benchtime="+j.count, j.pkg)
		command.Stdout, command.Stderr = log, log
		if strings.Contains(j.pattern, withoutSHA) {
			command.Env = append(os.Environ(), "GODEBUG=cpu.sha=off")
		}
		if err := command.Run(); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", j.pattern, err))
		}
		if load, err := os.ReadFile("/proc/loadavg"); err == nil {
			fmt.Fprintf(log, "load: %s\n", strings.Fields(string(load))[0])
		}
	}
	return failed
}

func jobsOf(wanted []row) (jobs []job) {
	for _, r := range wanted {
		for _, j := range r.jobs {
			if !slices.Contains(jobs, j) {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}
