// Package gitexec builds every git command that Ichor runs, so that all of them ignore the
// repository of a calling hook or wrapper.
package gitexec

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Role is the purpose for which git runs.
type Role int

const (
	// Plumbing reads a checkout, or writes objects and pushes them. Its messages are in English.
	// It runs no hooks, which would inspect the working tree rather than what is pushed, and it
	// ignores replacement objects, which the agent never sees.
	Plumbing Role = iota
	// User acts as if the user had typed the command, with their hooks and language.
	User
	// Server serves a repository on this machine. Like a remote server, it runs that repository's
	// hooks and receives none of the client's GIT_* variables.
	Server
)

// Options configures a command.
type Options struct {
	Role Role
	// Dir selects the repository. The default is the working directory.
	Dir string
	// Prompts lets git ask for credentials on the terminal.
	Prompts bool
	// Offline keeps a partial clone from fetching objects on demand.
	Offline bool
}

// callerVariables select another repository, index or config file, or change the meaning of a path.
// Git sets several of them for its hooks. GIT_CONFIG_COUNT and GIT_CONFIG_PARAMETERS are kept,
// because CI systems pass credentials in them.
var callerVariables = []string{
	"GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_IMPLICIT_WORK_TREE", "GIT_PREFIX", "GIT_INDEX_FILE",
	"GIT_OBJECT_DIRECTORY", "GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_QUARANTINE_PATH", "GIT_NAMESPACE",
	"GIT_SHALLOW_FILE", "GIT_GRAFT_FILE", "GIT_CONFIG", "GIT_ATTR_SOURCE",
	"GIT_LITERAL_PATHSPECS", "GIT_GLOB_PATHSPECS", "GIT_NOGLOB_PATHSPECS", "GIT_ICASE_PATHSPECS",
}

var plumbingArguments = []string{
	"--no-replace-objects",
	"-c", "core.hooksPath=" + os.DevNull,
	"-c", "core.fsmonitor=",
	"-c", "gc.auto=0",
	"-c", "maintenance.auto=false",
	"-c", "advice.pushUpdateRejected=false",
}

// Command returns a git command that has not been started.
func Command(ctx context.Context, options Options, args ...string) *exec.Cmd {
	if options.Role == Plumbing {
		args = slices.Concat(plumbingArguments, args)
	}
	if options.Dir != "" {
		args = slices.Concat([]string{"-C", options.Dir}, args)
	}
	command := exec.CommandContext(ctx, "git", args...)
	command.Env = options.environment(os.Environ())
	command.WaitDelay = 5 * time.Second // A child of git can keep the pipes open.
	return command
}

// Installed reports whether git is on the PATH.
func Installed() bool {
	_, err := exec.LookPath("git")
	return err == nil
}

// environment returns the variables for git. Of two with the same name, the last one applies.
func (o Options) environment(inherited []string) []string {
	removed := callerVariables
	if o.Role != User {
		removed = slices.Concat(removed, []string{"LC_ALL", "LANGUAGE"})
	}
	env := slices.DeleteFunc(inherited, func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(variable), "=") // Windows ignores the case.
		return slices.Contains(removed, name) || o.Role == Server && strings.HasPrefix(name, "GIT_")
	})
	if o.Role != User {
		env = append(env, "LC_ALL=C")
	}
	if !o.Prompts {
		env = append(env, "GIT_TERMINAL_PROMPT=0")
	}
	if o.Offline { // Older releases of Git know only the second variable.
		env = append(env, "GIT_NO_LAZY_FETCH=1", "GIT_ALLOW_PROTOCOL=none")
	}
	return env
}
