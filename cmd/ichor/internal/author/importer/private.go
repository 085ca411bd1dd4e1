package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/git/gitexec"
	"ichor.maesh.dev/internal/limit/boundedexec"
)

// GitPrivate returns a function that reports why a file's content is not readable in its Git
// repository: Git ignores it, or a filter such as git-crypt or strongbox encrypts it. The reason is
// "" for other files, and outside a repository.
func GitPrivate(ctx context.Context) func(name string) (reason string, err error) {
	return func(name string) (string, error) {
		name, err := filepath.Abs(name)
		if err != nil {
			return "", err
		}
		names := []string{name}
		if target, err := filepath.EvalSymlinks(name); err == nil {
			names = append(names, target)
		}
		for _, name := range slices.Compact(names) {
			if reason, err := askGit(ctx, name); reason != "" || err != nil {
				return reason, err
			}
		}
		return "", nil
	}
}

func askGit(ctx context.Context, name string) (string, error) {
	dir, err := filepath.EvalSymlinks(filepath.Dir(name))
	if err != nil || !inRepository(dir) {
		return "", err
	}
	git := func(args ...string) ([]byte, error) {
		args = append(args, "--", "./"+filepath.Base(name))
		return boundedexec.Output(gitexec.Command(ctx, gitexec.Options{Dir: dir}, args...))
	}
	_, err = git("check-ignore", "--quiet")
	if err == nil {
		return "Git ignores the file", nil
	}
	var out []byte
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		out, err = git("check-attr", "-z", "filter")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		first, _, _ := bytes.Cut(exit.Stderr, []byte("\n"))
		err = errors.New(string(first))
	}
	fields := strings.Split(string(out), "\x00")
	if err != nil || len(fields) < 3 {
		return "", fmt.Errorf("cannot ask Git whether the file is ignored or encrypted (%v); check that 'git status' works in %s", err, dir) //nolint:errorlint // err may be nil.
	}
	if slices.Contains([]string{"unspecified", "unset", "set", "lfs"}, fields[2]) {
		return "", nil
	}
	return fmt.Sprintf("Git stores the file through the filter %s", fields[2]), nil
}

func inRepository(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
		return true
	}
	return filepath.Dir(dir) != dir && inRepository(filepath.Dir(dir))
}
