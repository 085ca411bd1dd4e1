package setupcmd

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

func TestApprove_NeedsAnExplicitYes(t *testing.T) {
	for answer, approves := range map[string]bool{"y\n": true, "YES\n": true, "\n": false, "no\n": false, "": false} {
		a := &cli.App{Terminal: &cli.Terminal{In: strings.NewReader(answer), Err: io.Discard, Interactive: true}}
		err := confirmApproval(t.Context(), a, &approveFlags{}, make([]approval.Candidate, 1))
		require.Equal(t, approves, err == nil, "%q", answer)
	}
}

func TestApprove_KeepsConcurrentEdits(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "m.yaml"), []byte("edited"), 0o644))
	_, err := applyEdits(dir, []approval.Edit{{File: "m.yaml", Before: []byte("old"), After: []byte("new")}})
	require.ErrorContains(t, err, "m.yaml has changed")
}
