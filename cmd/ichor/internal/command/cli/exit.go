package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/operate/explain"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// How a command ends. A script can tell "the answer is no" from "there is no answer".
const (
	ExitOK      = 0 // it ran, and all is well
	ExitNo      = 1 // it ran, and the answer is no
	ExitCannot  = 2 // it could not run
	ExitWaiting = 3 // it ran, and work is under way or waits
)

// ExitError is an error that knows how the command ends and what the person can do next.
type ExitError struct {
	Code int
	Err  error
	Hint string
}

func (e *ExitError) Error() string { return e.Err.Error() }
func (e *ExitError) Unwrap() error { return e.Err }

// ErrNo ends a command with "the answer is no" after it has printed its answer itself.
var ErrNo = &ExitError{Code: ExitNo}

// AsExit returns the exit code and hint for an error.
func AsExit(err error) *ExitError {
	if exit, ok := errors.AsType[*ExitError](err); ok {
		return exit
	}
	if waits, ok := errors.AsType[*foreground.WaitError](err); ok {
		return &ExitError{Code: ExitWaiting, Err: waits.Err, Hint: waits.Hint}
	}
	exit := &ExitError{Code: ExitCannot, Err: err}
	if failed, ok := errors.AsType[*failure.Error](err); ok {
		exit.Hint = failed.Hint
		if failed.Refused {
			exit.Code = ExitNo
		}
	}
	return exit
}

// Interruption replaces Go's words for a cancelled context with the user's, if Ctrl-C or SIGTERM has caused an error.
func Interruption(ctx context.Context, err error) error {
	exit := AsExit(err)
	if ctx.Err() == nil || exit.Err == nil {
		return err
	}
	// The text is compared, because a scrubbed error no longer wraps its cause.
	text := display.Cause(diag.Of(err))
	plain := strings.NewReplacer(context.Canceled.Error(), "interrupted", context.Cause(ctx).Error(), "interrupted").Replace(text)
	// A request that was cut short says nothing about its server.
	plain = strings.ReplaceAll(plain, objectstore.ErrUnavailable.Error()+": interrupted", "interrupted")
	if plain == text {
		return err
	}
	return &ExitError{Code: exit.Code, Err: errors.New(plain), Hint: exit.Hint}
}

// Fail prints an error as people should see it, and gives the exit code.
func (a *App) Fail(err error) int {
	exit := AsExit(err)
	if exit.Err == nil {
		return exit.Code
	}
	if ending, is := errors.AsType[*explain.Ending](err); is {
		a.Printer(a.Err, "").Ending(ending)
		return exit.Code
	}
	message := diag.Of(err)
	fmt.Fprintf(a.Err, "ichor: %s\n", a.Clean(display.Cause(message)))
	a.Printer(a.Err, "  ").Remedies(a.renderer().Complete(message.Remedies()))
	if exit.Hint != "" {
		PrintCommand(a.Err, "  → %s", a.Clean(exit.Hint)) // A hint can end with a command.
	}
	return exit.Code
}

// exitCodes has the code of each verdict.
var exitCodes = map[status.VerdictStatus]int{status.VerdictOK: ExitOK, status.VerdictPending: ExitWaiting, status.VerdictFault: ExitNo}

// ExitFor ends a command that has printed its verdict.
func ExitFor(verdict status.VerdictStatus) error {
	if verdict == status.VerdictOK {
		return nil
	}
	return ExitWith(verdict, nil, "")
}

// ExitWith ends a command with the code of a verdict other than ok, for the reason in err.
func ExitWith(verdict status.VerdictStatus, err error, hint string) error {
	return &ExitError{Code: exitCodes[verdict], Err: err, Hint: hint}
}
