package editor

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCommandLine(t *testing.T) {
	env := map[string]string{"EDITOR": `no-such-editor --wait "two words"`}
	getenv := func(name string) string { return env[name] }
	words, err := commandLine(getenv)
	require.NoError(t, err)
	require.Equal(t, []string{"no-such-editor", "--wait", "two words"}, words)

	env["SOPS_EDITOR"] = "no-such-editor | tee copy"
	_, err = commandLine(getenv)
	require.ErrorContains(t, err, "SOPS_EDITOR is not a program with arguments")
}

func TestNewDraft_RemovesOnlyAbandonedDrafts(t *testing.T) {
	parent := t.TempDir()
	create := func() *draft {
		d, err := newDraft([]string{filepath.Join(parent, "missing"), parent}, "secret.yaml", []byte("plaintext"))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, d.remove()) })
		return d
	}
	open, abandoned := create(), create()
	require.NoError(t, abandoned.lock.Close()) // A killed process loses its lock.
	create()
	require.FileExists(t, open.file)
	require.NoDirExists(t, abandoned.dir)
}
