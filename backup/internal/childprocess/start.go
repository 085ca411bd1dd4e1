package childprocess

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"syscall"

	"ichor.maesh.dev/internal/limit/boundedexec"
)

// FailedError: the work came to a bad end that its order is to blame for, and which. Any other error of [Run] says that nobody knows.
type FailedError struct{ Problem string }

func (e *FailedError) Error() string { return e.Problem }

// Run starts a child, waits for it, and decodes its answer. The work's name is for texts too. Errors: [*FailedError]; any other is this
// machine's or ctx's.
func Run(ctx context.Context, name string, order, answer any) error {
	// A program that ignores the order would start as a second agent.
	if _, ok := offered.Load(name); !ok {
		return fmt.Errorf("cannot start the %s: this program does not call RunIfChild for it", name)
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot find the executable for the %s: %w", name, err)
	}
	encoded, err := json.Marshal(order)
	if err != nil {
		return fmt.Errorf("encoding the request for the %s: %w", name, err)
	}
	// The child counts against the same memory limit, and an idle heap shrinks only after minutes.
	debug.FreeOSMemory()
	cmd := exec.CommandContext(ctx, self)
	// Of the environment it gets nothing else: no credentials.
	cmd.Env = []string{workEnv + "=" + name, orderEnv + "=" + string(encoded), "GOMEMLIMIT=40MiB"}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("starting the %s: %w", name, err)
	}
	defer func() { _ = stdin.Close() }()
	crash := &boundedexec.FirstLine{}
	cmd.Stderr = crash
	out, err := boundedexec.Output(cmd)
	if err != nil {
		return ended(ctx, name, err, crash.String())
	}
	var said said
	if err := json.Unmarshal(out, &said); err != nil {
		return fmt.Errorf("invalid output from the process for the %s: %w", name, err)
	}
	if said.Problem != "" {
		if said.Machine && !strings.Contains(said.Problem, syscall.ENOSPC.Error()) {
			return fmt.Errorf("cannot complete the %s: %s", name, said.Problem)
		}
		if strings.Contains(said.Problem, syscall.ENOSPC.Error()) {
			return fmt.Errorf("spool: %s; free some space in the spool directory", said.Problem)
		}
		return &FailedError{said.Problem}
	}
	if err := json.Unmarshal(said.Answer, answer); err != nil {
		return fmt.Errorf("invalid result from the process for the %s: %w", name, err)
	}
	return nil
}

// ended says what the end of a child means: one that broke down over the file is the file's fault.
func ended(ctx context.Context, name string, err error, crash string) error {
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("the %s was interrupted: %w", name, ctx.Err())
	case errors.Is(err, boundedexec.ErrTooLarge):
		return fmt.Errorf("stopped the process for the %s: %w", name, err)
	case !errors.As(err, &exit):
		return fmt.Errorf("starting the %s: %w", name, err)
	case exit.ExitCode() < 0:
		return fmt.Errorf("the process for the %s was killed (%s); the host may be out of memory", name, exit)
	}
	return &FailedError{fmt.Sprintf("cannot read the database: the process that opened it crashed (%s)", crash)}
}
