package userconfig

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema/teamfile"
)

func checkoutWith(t *testing.T, team string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, teamfile.Name), []byte(team), 0o600))
	return dir
}

func TestReadTeam_SuggestsNoKeyOrSigner(t *testing.T) {
	team, err := ReadTeam(checkoutWith(t, `
state: s3://bucket/fleet
path: [a, b]
allowed-signers: signers
state-ca: ca.pem
state-credentials: /home/user/.aws/credentials
from-a-later-release: yes
`))
	require.NoError(t, err)
	require.Equal(t, "s3://bucket/fleet", team.State)
	require.Equal(t, []string{"state=s3://bucket/fleet", "path=a", "path=b"}, team.Settings)
	require.Len(t, team.Warnings, 4)
	require.Contains(t, team.Warnings[0], teamfile.Name+`:4: ignoring the key "allowed-signers"`)
}

func TestReadTeam_Refuses(t *testing.T) {
	for text, want := range map[string]string{
		"":                               "must have a line of the form state: s3://",
		"state: file:///state":           "must have a line of the form state: s3://",
		"state: s3://a\nstate: s3://b":   teamfile.Name + ":2: state is set twice",
		"state: [s3://a, s3://b]":        teamfile.Name + ":1: state takes one value",
		"state: s3://a\nstate-endpoint:": teamfile.Name + ":2: state-endpoint needs a value",
		"- state":                        teamfile.Name + ":1: expected lines of the form KEY: VALUE",
	} {
		_, err := ReadTeam(checkoutWith(t, text))
		require.ErrorContains(t, err, want, text)
	}
}

func TestReadTeam_FollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Symlink(filepath.Join(checkoutWith(t, "state: s3://a"), teamfile.Name), filepath.Join(dir, teamfile.Name)))
	_, err := ReadTeam(dir)
	require.ErrorContains(t, err, "is not a regular file")
}

func TestMarshalTeam_SharesOnlyTheStatesLocation(t *testing.T) {
	f := &File{}
	require.NoError(t, f.parse([]byte("state: s3://a\nstate-region: north\nstate-credentials: /private\nage-identity: /private")))
	data, err := f.MarshalTeam()
	require.NoError(t, err)
	require.NotContains(t, string(data), "private")

	team, err := ReadTeam(checkoutWith(t, string(data)))
	require.NoError(t, err)
	require.Equal(t, []string{"state=s3://a", "state-region=north"}, team.Settings)
}
