package setting

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
)

func TestParsers_Normalize(t *testing.T) {
	for _, c := range []struct {
		parse      Parser
		text, want string
	}{
		{State, "s3://ichor/fleet/", "s3://ichor/fleet"},
		{State, "S3://ichor/", "s3://ichor"},
		{State, "s3://ichor//a//b", "s3://ichor/a//b"}, // The inner slashes are part of each object's name.
		{State, "file://localhost/var/lib/ichor/", "file:///var/lib/ichor"},
		{State, "file:///my state", "file:///my%20state"},
		{Bucket, "s3://backups/prod/", "s3://backups/prod"},
		{Endpoint, "HTTPS://s3.example.com:9000/", "https://s3.example.com:9000"},
		{FleetPath, `./infra\talos/`, "infra/talos"},
		{Bool, "1", "true"},
		{Duration, "1d", "1d"},
		{Listen, "none", "none"},
	} {
		got, err := c.parse([]string{c.text})
		require.NoError(t, err, c.text)
		require.Equal(t, []string{c.want}, got)
	}
}

func TestParsers_QuoteNoPassword(t *testing.T) {
	for _, parse := range []Parser{State, Bucket, Endpoint, Repository, NodeProxies, ForgeURL, OIDCIssuer, OIDCRedirect} {
		_, err := parse([]string{"ftp://me:hunter2@example.com"})
		require.Error(t, err)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestExpandHome(t *testing.T) {
	home := t.TempDir()
	for text, want := range map[string]string{"~": home, "~/a/b": filepath.Join(home, "a", "b"), "~backup": "~backup", "a/~/b": "a/~/b"} {
		got, err := ExpandHome(text, home)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	_, err := ExpandHome("~/key", "")
	require.ErrorContains(t, err, "use an absolute path")
}

// A normal form is stable, and selects the same state as the text that was written.
func FuzzNormalForm(f *testing.F) {
	for _, seed := range []string{"s3://b/p/", "s3://b/%2F%20", "file:///a/../b/", "file:///a/..", "http://[::1]:9/", `a\..//b`, "T"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, parse := range []Parser{State, Bucket, Endpoint, FleetPath, Bool} {
			if normal, err := parse([]string{text}); err == nil {
				again, err := parse(normal)
				require.NoError(t, err)
				require.Equal(t, normal, again)
			}
		}
		if want, err := objectstore.ParseStoreURL(text); err == nil {
			normal, err := parseState(text)
			require.NoError(t, err)
			got, err := objectstore.ParseStoreURL(normal)
			require.NoError(t, err)
			require.Equal(t, []string{want.Bucket, want.Prefix, filepath.Clean(want.Folder)}, []string{got.Bucket, got.Prefix, filepath.Clean(got.Folder)})
		}
	})
}
