// Package boundedexec runs other programs, and bounds how much of their output is kept in memory.
package boundedexec

import (
	"errors"
	"fmt"
	"os/exec"
	"time"
)

const (
	// MaxOutput is the limit of a program's standard output in bytes. docs/limits.md states it.
	MaxOutput = 64 << 20
	// maxErrors is how much of the end of its standard error is kept.
	maxErrors = 4 << 10
)

// ErrTooLarge means that a program was killed because it printed more than MaxOutput.
var ErrTooLarge = fmt.Errorf("it printed more than %d MiB", MaxOutput>>20)

// Output is like [exec.Cmd.Output], up to MaxOutput. An [exec.ExitError] has the end of the standard error.
func Output(cmd *exec.Cmd) ([]byte, error) {
	out := &head{stop: func() { _ = cmd.Process.Kill() }} // It may have exited already.
	errorText := &tail{}
	cmd.Stdout = out
	cmd.Stderr = errorText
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

// Message returns what a program that failed with err wrote to its standard error, or "".
func Message(err error) string {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return string(exit.Stderr)
	}
	return ""
}
