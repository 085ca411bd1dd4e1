package gitsource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"ichor.maesh.dev/internal/git/gitexec"
	"ichor.maesh.dev/internal/limit/boundedexec"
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

func (g gitCommand) command(ctx context.Context, arguments ...string) *exec.Cmd {
	return gitexec.Command(ctx, gitexec.Options{Dir: g.dir, Prompts: g.prompts, Offline: g.offline}, arguments...)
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
