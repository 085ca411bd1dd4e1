package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/test/support/agetest"
)

func TestNothingIsSealedAnewWithoutAYes(t *testing.T) {
	folder, identity := agetest.Dir(t)
	before := agetest.Contents(t, folder)
	b := &stateBench{t: t, interactive: true}
	for _, answer := range []string{"n\n", "\n", "perhaps\n"} {
		b.in = strings.NewReader(answer)
		code, out, errText := b.run("secrets", "rekey", folder, "--age-identity", identity)
		require.Equal(t, cli.ExitNo, code)
		require.Empty(t, out)
		require.Contains(t, errText, "Re-encrypt 2 files? [y/N] ")
		require.Contains(t, errText, "nothing was changed")
	}
	require.Equal(t, before, agetest.Contents(t, folder))

	b.in = strings.NewReader("Y\n")
	code, out, errText := b.run("secrets", "rekey", folder, "--age-identity", identity)
	require.Zero(t, code, errText)
	require.NotContains(t, out+errText, "canary")
	after := agetest.Contents(t, folder)
	require.Len(t, after, len(before))
	require.NotEqual(t, before["a.age"], after["a.age"])
	require.NotEqual(t, before["b.age"], after["b.age"])
	info, err := os.Stat(filepath.Join(folder, "a.age"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o640), info.Mode().Perm())
}
