package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/operate/explain"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// How a command ends. A script can tell "the answer is no" from "there is no answer".
const (
	exitOK      = 0 // it ran, and all is well
	exitNo      = 1 // it ran, and the answer is no
	exitCannot  = 2 // it could not run
	exitWaiting = 3 // it ran, and work is under way or waits
)

// exitError is an error that knows how the command ends and what the person can do next.
type exitError struct {
	code int
	err  error
	hint string
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

// errNo ends a command with "the answer is no" after it has printed its answer itself.
var errNo = &exitError{code: exitNo}

// asExit returns the exit code and hint for an error.
func asExit(err error) *exitError {
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit
	}
	if waits, ok := errors.AsType[*foreground.WaitError](err); ok {
		return &exitError{code: exitWaiting, err: waits.Err, hint: waits.Hint}
	}
	exit := &exitError{code: exitCannot, err: err}
	if failed, ok := errors.AsType[*failure.Error](err); ok {
		exit.hint = failed.Hint
		if failed.Refused {
			exit.code = exitNo
		}
	}
	return exit
}

// interruption replaces Go's words for a cancelled context with the user's, if Ctrl-C or SIGTERM has caused an error.
func interruption(ctx context.Context, err error) error {
	exit := asExit(err)
	if ctx.Err() == nil || exit.err == nil {
		return err
	}
	// The text is compared, because a scrubbed error no longer wraps its cause.
	text := diag.Of(err).Cause()
	plain := strings.NewReplacer(context.Canceled.Error(), "interrupted", context.Cause(ctx).Error(), "interrupted").Replace(text)
	// A request that was cut short says nothing about its server.
	plain = strings.ReplaceAll(plain, objectstore.ErrUnavailable.Error()+": interrupted", "interrupted")
	if plain == text {
		return err
	}
	return &exitError{code: exit.code, err: errors.New(plain), hint: exit.hint}
}

// fail prints an error as people should see it, and gives the exit code.
func (a *app) fail(err error) int {
	exit := asExit(err)
	if exit.err == nil {
		return exit.code
	}
	if ending, is := errors.AsType[*explain.Ending](err); is {
		a.printer(a.err, "").Ending(ending)
		return exit.code
	}
	message := diag.Of(err)
	fmt.Fprintf(a.err, "ichor: %s\n", a.clean(message.Cause()))
	a.printer(a.err, "  ").Remedies(a.renderer().Complete(message.Remedies()))
	if exit.hint != "" {
		printCommand(a.err, "  → %s", a.clean(exit.hint)) // A hint can end with a command.
	}
	return exit.code
}

// exitCodes has the code of each verdict.
var exitCodes = map[status.VerdictStatus]int{status.VerdictOK: exitOK, status.VerdictPending: exitWaiting, status.VerdictFault: exitNo}

// exitFor ends a command that has printed its verdict.
func exitFor(verdict status.VerdictStatus) error {
	if verdict == status.VerdictOK {
		return nil
	}
	return exitWith(verdict, nil, "")
}

// exitWith ends a command with the code of a verdict other than ok, for the reason in err.
func exitWith(verdict status.VerdictStatus, err error, hint string) error {
	return &exitError{code: exitCodes[verdict], err: err, hint: hint}
}
