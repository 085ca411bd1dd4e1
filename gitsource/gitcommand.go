package gitsource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/boundedexec"
	"ichor.maesh.dev/internal/text/printable"
)

// userGitTimeout bounds one run of the user's git, which may fetch, or ask for a passphrase.
const userGitTimeout = 10 * time.Minute

// gitCommand runs the user's git in a checkout.
type gitCommand struct {
	dir string
	// prompts lets git ask on the terminal. offline keeps a partial clone from fetching on demand.
	prompts, offline bool
}

// errNoMatch is how git's queries answer no.
var errNoMatch = errors.New("exit status 1")

// userinfo is what may stand before the host in a URL.
var userinfo = regexp.MustCompile(`([a-zA-Z][a-zA-Z0-9+.-]*://)[^/\s'"]*@`)

// withoutSecrets takes user and password out of every URL in a text, and everything that would act on a terminal.
func withoutSecrets(text string) string {
	return printable.Text(userinfo.ReplaceAllString(strings.TrimSpace(text), "$1"))
}

// ownVariables are those by which git tells its children where they are: set by a hook or a wrapper, they would lead elsewhere.
var ownVariables = []string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY", "GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_COMMON_DIR",
	"GIT_NAMESPACE", "GIT_PREFIX", "GIT_QUARANTINE_PATH", "GIT_SHALLOW_FILE"}

// command disables hooks, which would inspect the working tree rather than what is pushed, and
// replacement objects, which the agent never sees.
func (g gitCommand) command(ctx context.Context, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, "git", append([]string{"-C", g.dir, "--no-replace-objects", "-c", "core.hooksPath=" + os.DevNull,
		"-c", "core.fsmonitor=", "-c", "gc.auto=0", "-c", "maintenance.auto=false", "-c", "advice.pushUpdateRejected=false"}, arguments...)...)
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if !slices.Contains(ownVariables, name) && name != "LC_ALL" && name != "LANGUAGE" {
			command.Env = append(command.Env, variable)
		}
	}
	command.Env = append(command.Env, "LC_ALL=C")
	if !g.prompts {
		command.Env = append(command.Env, "GIT_TERMINAL_PROMPT=0")
	}
	if g.offline { // Older releases know only the second variable.
		command.Env = append(command.Env, "GIT_NO_LAZY_FETCH=1", "GIT_ALLOW_PROTOCOL=none")
	}
	command.WaitDelay = 5 * time.Second
	return command
}

// run returns git's output without the final newline.
func (g gitCommand) run(ctx context.Context, input []byte, arguments ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, userGitTimeout)
	defer cancel()
	command := g.command(ctx, arguments...)
	command.Stdin = bytes.NewReader(input)
	verb := arguments[0]
	if verb == "-c" { // a setting comes first
		verb = arguments[2]
	}
	// A Ctrl-C is the caller's to handle: git ends with the context, and leaves nothing half done.
	out, err := boundedexec.Output(command)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return "", fmt.Errorf("git %s was interrupted: %w", verb, cause)
		}
		text := withoutSecrets(boundedexec.Message(err))
		if text == "" && command.ProcessState.ExitCode() == 1 {
			return "", fmt.Errorf("git %s: %w", verb, errNoMatch)
		}
		if text == "" {
			text = err.Error()
		}
		return "", errors.New("git " + verb + ": " + clipTo(text, 600))
	}
	return strings.TrimRight(string(out), "\n"), nil
}

func clipTo(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "..."
}
