package fileurl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestURL_RoundTrip(t *testing.T) {
	for _, c := range []struct {
		style     Style
		path, url string
	}{
		{Unix, "/home/a/fleet", "file:///home/a/fleet"},
		{Unix, `/C:/a b\#1`, "file:///C:/a%20b%5C%231"},
		{Windows, `C:\Users\A B\.local\state\ichor`, "file:///C:/Users/A%20B/.local/state/ichor"},
		{Windows, `\\nas\share\backups`, "file:////nas/share/backups"},
	} {
		require.Equal(t, c.url, c.style.URL(c.path))
		require.Equal(t, c.path, c.style.Parse(c.url))
	}
	require.Equal(t, "file:///C:/fleet", Windows.URL("C:/fleet"), "git prints forward slashes")
	require.Empty(t, Windows.Parse("https://git.example.com/fleet.git"))
}

func TestExpandHome(t *testing.T) {
	require.Equal(t, `C:\Users\a\.talos\config`, Windows.ExpandHome("~/.talos/config", `C:\Users\a`))
	require.Equal(t, "~backup", Windows.ExpandHome("~backup", `C:\Users\a`))
	require.Equal(t, "~/quoted", Unix.ExpandHome("~/quoted", "/home/a"))
}
