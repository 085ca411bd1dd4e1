// Package boundedexec runs other programs, and bounds how much of their output is kept in memory.
package boundedexec

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

const (
	// MaxOutput is the limit of a program's standard output in bytes. docs/dev/sizes.md states it.
	MaxOutput = 64 << 20
	// maxErrors is how much of its standard error is kept.
	maxErrors = 4 << 10
)

// ErrTooLarge means that a program was killed because it printed more than MaxOutput.
var ErrTooLarge = fmt.Errorf("it printed more than %d MiB", MaxOutput>>20)

// Output is like [exec.Cmd.Output], up to MaxOutput. Unless cmd.Stderr is set, an [exec.ExitError]
// has the end of the standard error.
func Output(cmd *exec.Cmd) ([]byte, error) {
	out := &head{stop: func() { _ = cmd.Process.Kill() }} // It may have exited already.
	errorText := &tail{}
	cmd.Stdout = out
	if cmd.Stderr == nil {
		cmd.Stderr = errorText
	}
	if cmd.WaitDelay == 0 {
		cmd.WaitDelay = 5 * time.Second // A child of the program can keep the pipes open.
	}
	err := cmd.Run()
	if out.full {
		return nil, ErrTooLarge
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		exit.Stderr = errorText.data
	}
	return out.data, err
}

// head keeps what is written to it, and calls stop instead of exceeding MaxOutput.
type head struct {
	data []byte
	full bool
	stop func()
}

func (h *head) Write(p []byte) (int, error) {
	if len(h.data)+len(p) > MaxOutput {
		h.full = true
		h.stop()
		return 0, ErrTooLarge
	}
	h.data = append(h.data, p...)
	return len(p), nil
}

// tail keeps the last maxErrors bytes that are written to it.
type tail struct{ data []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	t.data = t.data[max(0, len(t.data)-maxErrors):]
	return len(p), nil
}

// FirstLine is a standard error for a program that reports the cause first, as a Go program does
// when it crashes.
type FirstLine struct{ data []byte }

// Write discards everything after the first maxErrors bytes.
func (f *FirstLine) Write(p []byte) (int, error) {
	f.data = append(f.data, p[:min(len(p), maxErrors-len(f.data))]...)
	return len(p), nil
}

// String returns the first line that is not empty.
func (f *FirstLine) String() string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(f.data)), "\n")
	return line
}

// Message returns what a program that failed with err wrote to its standard error, or "".
func Message(err error) string {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return string(exit.Stderr)
	}
	return ""
}
