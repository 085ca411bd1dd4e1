package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/user"
	"strings"

	"ichor.maesh.dev/internal/helper/failure"
)

// ConfirmName goes on only when the name was typed, on the command line or now.
func (a *App) ConfirmName(ctx context.Context, name, given, what string) error {
	if given == "" && a.Interactive {
		fmt.Fprintf(a.Err, "Type the cluster name to %s: ", what)
		var err error
		if given, err = a.ReadLine(ctx); err != nil {
			return failure.New(fmt.Errorf("cannot read the cluster name; nothing was changed: %w", err), "")
		}
	}
	switch given {
	case name:
		return nil
	case "":
		return failure.New(fmt.Errorf("confirm the cluster name to %s", what), "pass --confirm "+name)
	}
	return failure.New(fmt.Errorf("%q does not match the cluster name %s; nothing was changed", given, name), "")
}

// maxPromptAnswer limits the bytes that a prompt reads.
const maxPromptAnswer = 64 << 10

// ReadLine waits for a line, or for Ctrl-C.
func (a *App) ReadLine(ctx context.Context) (string, error) {
	line, err := interruptibly(ctx, func() (string, error) { return bufio.NewReader(io.LimitReader(a.In, maxPromptAnswer)).ReadString('\n') })
	if err != nil && line == "" {
		return "", err
	}
	return strings.TrimSpace(line), nil
}

// WhoIsHere names the person for the audit; it proves nothing.
func WhoIsHere() string {
	who, err := user.Current()
	if err != nil {
		return "unknown"
	}
	return who.Username
}

// interruptibly waits for a read from the terminal, or for Ctrl-C. The read itself cannot be cancelled.
func interruptibly[T any](ctx context.Context, read func() (T, error)) (none T, err error) {
	done := make(chan struct{})
	result := Async(func() (T, error) {
		defer close(done)
		return read()
	})
	select {
	case <-ctx.Done():
		return none, ctx.Err()
	case <-done:
		return result()
	}
}
