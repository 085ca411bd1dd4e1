// Package editor lets the user edit a secret text, and removes its plaintext from the disk afterwards.
package editor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mattn/go-shellwords"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/internal/helper/failure"
)

// exitTime is how long an editor has to restore the terminal before it is killed.
const exitTime = 2 * time.Second

const chooseHint = "set EDITOR to a command that waits until you close the file, such as nano or 'code --wait'"

// defaults are tried in order if no variable names an editor.
var defaults = []string{"vim", "nano", "vi", "notepad"}

// forgetfulVim keeps Vim from copying the text to swap, backup, undo and history files, which can be
// in the user's home directory.
var forgetfulVim = []string{"-n", "-i", "NONE", "-c", "set nobackup nowritebackup noundofile"}

// Editor runs the user's editor on the process's own standard streams.
type Editor struct {
	command []string
	// parents are the directories for the drafts, in order of preference.
	parents []string
	// onTerminal leaves Ctrl-C to the editor, for which it is an ordinary key.
	onTerminal bool
}

// Find returns the editor of SOPS_EDITOR or EDITOR, or else a common one.
func Find(getenv func(string) string, onTerminal bool) (*Editor, error) {
	command, err := commandLine(getenv)
	if err != nil {
		return nil, failure.New(err, chooseHint)
	}
	program, err := exec.LookPath(command[0])
	if err != nil {
		return nil, failure.New(fmt.Errorf("cannot run the editor: %w", err), chooseHint)
	}
	if isVim(program) {
		command = slices.Insert(command, 1, forgetfulVim...)
	}
	return &Editor{command: command, parents: draftParents(getenv), onTerminal: onTerminal}, nil
}

func commandLine(getenv func(string) string) ([]string, error) {
	for _, variable := range []string{"SOPS_EDITOR", "EDITOR"} {
		line := strings.TrimSpace(getenv(variable))
		if line == "" {
			continue
		}
		if _, err := exec.LookPath(line); err == nil { // A path may have spaces or backslashes.
			return []string{line}, nil
		}
		parser := shellwords.NewParser()
		words, err := parser.Parse(line)
		stoppedAtOperator := parser.Position >= 0
		if err != nil || stoppedAtOperator || len(words) == 0 {
			return nil, fmt.Errorf("%s is not a program with arguments", variable)
		}
		return words, nil
	}
	for _, name := range defaults {
		if _, err := exec.LookPath(name); err == nil {
			return []string{name}, nil
		}
	}
	return nil, errors.New("cannot find an editor")
}

// isVim follows links, because vi and editor are often links to vim.basic.
func isVim(program string) bool {
	name, _, _ := strings.Cut(filepath.Base(localpath.Resolved(program)), ".")
	return slices.Contains([]string{"vim", "nvim", "gvim"}, name)
}

// Edit returns the text that the user has last saved in a file with the given base name, even with an
// error. That file exists only during the call. The context must be that of [Editor.HoldSignals].
func (e *Editor) Edit(ctx context.Context, name string, text []byte) (edited []byte, err error) {
	draft, err := newDraft(e.parents, name, text)
	if err != nil {
		return text, failure.New(fmt.Errorf("cannot write a temporary file: %w", err), "set TMPDIR to a writable directory")
	}
	defer func() { err = errors.Join(err, draft.remove()) }()

	cmd := exec.CommandContext(ctx, e.command[0], slices.Concat(e.command[1:], []string{draft.file})...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = exitTime
	err = cmd.Run()
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	} else if err != nil {
		err = fmt.Errorf("the editor %s failed: %w", e.command[0], err)
	}
	edited, readErr := os.ReadFile(draft.file)
	diedWhileSaving := err != nil && len(edited) == 0
	if readErr != nil || diedWhileSaving {
		return text, errors.Join(err, readErr)
	}
	return edited, err
}

// HoldSignals keeps any number of signals from ending the process before release is called. The
// context ends with the first one that is not meant for the editor.
func (e *Editor) HoldSignals() (ctx context.Context, release func()) {
	keyboard := []os.Signal{os.Interrupt, syscall.SIGQUIT}
	ending := []os.Signal{syscall.SIGTERM, syscall.SIGHUP}
	if !e.onTerminal {
		ending = append(ending, keyboard...)
	}
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, append(keyboard, syscall.SIGPIPE)...) // A dropped session can close standard error.
	ctx, stop := signal.NotifyContext(context.Background(), ending...)
	return ctx, func() {
		stop()
		signal.Stop(ignored)
	}
}
