//go:build unix

package boundedexec

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOutput(t *testing.T) {
	run := func(script string) ([]byte, error) {
		return Output(exec.CommandContext(t.Context(), "sh", "-c", script))
	}

	out, err := run("echo result; echo remark >&2")
	require.NoError(t, err)
	require.Equal(t, "result\n", string(out))

	_, err = run("yes warning | head -c 1000000 >&2; echo cause >&2; exit 3")
	require.Len(t, Message(err), maxErrors)
	require.True(t, strings.HasSuffix(Message(err), "cause\n"))

	// This program survives a closed pipe, so only the kill ends it.
	out, err = run("trap '' PIPE; while :; do head -c 1000000 /dev/zero; done")
	require.ErrorIs(t, err, ErrTooLarge)
	require.Empty(t, out)
}
