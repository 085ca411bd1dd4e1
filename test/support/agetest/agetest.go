// Package agetest creates encrypted files for tests.
package agetest

import (
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
)

// Dir returns a directory with recipients.txt, a.age and b.age, and the identity file for them.
func Dir(t *testing.T) (folder, identity string) {
	t.Helper()
	folder, identity = t.TempDir(), filepath.Join(t.TempDir(), "key.txt")
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(identity, []byte(key.String()), 0o600))
	list := []byte(key.Recipient().String() + "\n")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "recipients.txt"), list, 0o644))
	recipients, err := sealed.ParseRecipients("recipients.txt", list)
	require.NoError(t, err)
	for _, name := range []string{"a.age", "b.age"} {
		text, err := sealed.Seal(recipients, []byte("token: canary-in-"+name+"\n"))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(folder, name), text, 0o640))
	}
	return folder, identity
}

// Contents returns a directory's files by name.
func Contents(t *testing.T, folder string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(folder)
	require.NoError(t, err)
	found := map[string]string{}
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(folder, entry.Name()))
		require.NoError(t, err)
		found[entry.Name()] = string(text)
	}
	return found
}
