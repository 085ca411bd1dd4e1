package setupcmd

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

func TestChooseBackup_AsksWithStateInS3(t *testing.T) {
	home := t.TempDir()
	for typed, want := range map[string]initBackupFlags{
		"s3://backups/prod\nkeys.yaml\n": {url: "s3://backups/prod", credentials: "keys.yaml"},
		"~/nas\n":                        {url: filepath.Join(home, "nas")},
		"\n":                             {},
	} {
		// A terminal delivers no more than a line at a time.
		a := &cli.App{Terminal: &cli.Terminal{In: iotest.OneByteReader(strings.NewReader(typed)), Err: io.Discard, Interactive: true},
			Getenv: func(name string) string { return map[string]string{"HOME": home, "USERPROFILE": home}[name] }}
		f := &initFlags{}
		f.setup.state.URL = "s3://state/fleet"
		err := chooseBackup(t.Context(), a, f, t.TempDir())
		require.Equal(t, want.url == "", err != nil, "%q: %v", typed, err)
		require.Equal(t, want, f.backup)
	}
}
