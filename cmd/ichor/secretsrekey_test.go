package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/sealed"
)

// sealedFolder is a folder with two sealed files, and the identity that opens them.
func sealedFolder(t *testing.T) (folder, identity string) {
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

func contents(t *testing.T, folder string) map[string]string {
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

func TestNothingIsSealedAnewWithoutAYes(t *testing.T) {
	folder, identity := sealedFolder(t)
	before := contents(t, folder)
	b := &stateBench{t: t, interactive: true}
	for _, answer := range []string{"n\n", "\n", "perhaps\n"} {
		b.in = strings.NewReader(answer)
		code, out, errText := b.run("secrets", "rekey", folder, "--age-identity", identity)
		require.Equal(t, exitNo, code)
		require.Empty(t, out)
		require.Contains(t, errText, "seal 2 files anew? [y/N] ")
		require.Contains(t, errText, "nothing was changed")
	}
	require.Equal(t, before, contents(t, folder))

	b.in = strings.NewReader("Y\n")
	code, out, errText := b.run("secrets", "rekey", folder, "--age-identity", identity)
	require.Zero(t, code, errText)
	require.NotContains(t, out+errText, "canary")
	after := contents(t, folder)
	require.Len(t, after, len(before))
	require.NotEqual(t, before["a.age"], after["a.age"])
	require.NotEqual(t, before["b.age"], after["b.age"])
	info, err := os.Stat(filepath.Join(folder, "a.age"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o640), info.Mode().Perm())
}
