package scaffold_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
)

var (
	digest = "@sha256:" + strings.Repeat("a", 64)
	commit = "#" + strings.Repeat("b", 40)
)

func TestOriginValidate(t *testing.T) {
	for _, origin := range []scaffold.Origin{
		{},
		{Image: "registry.example.com:5000/ichor:v1.0.0" + digest},
		{Source: "https://git.example.com/ichor.git" + commit},
		{Source: "ssh://git@git.example.com:2222/ichor.git" + commit},
		{Source: "git@git.example.com:ichor.git" + commit},
	} {
		require.NoError(t, origin.Validate(), origin)
	}
	for origin, want := range map[scaffold.Origin]string{
		{Image: "ichor:latest"}:                                   "pinned by digest",
		{Image: "$REGISTRY/ichor" + digest}:                       "pinned by digest",
		{Source: "https://git.example.com/ichor#main"}:            "full commit hash",
		{Source: "--all" + commit}:                                "Git URL",
		{Source: "https://token@git.example.com/ichor" + commit}:  "credentials",
		{Source: "ssh://me:token@git.example.com/ichor" + commit}: "credentials",
		{Image: "ichor" + digest, Source: "file:///x" + commit}:   "not both",
	} {
		require.ErrorContains(t, origin.Validate(), want, origin)
	}
}

func TestRelease_Validate(t *testing.T) {
	const valid = "https://git.example.com/team/ichor/releases/download"
	require.NoError(t, scaffold.Release{URL: valid, Version: "v1.2.3-rc.1"}.Validate())
	require.Error(t, scaffold.Release{URL: valid, Version: "v1;id"}.Validate())
	for _, url := range []string{"http://example.com", "https://secret@example.com", valid + "?token=secret", valid + "/$(id)", valid + `/"`, valid + "\n"} {
		err := scaffold.Release{URL: url, Version: "v1.2.3"}.Validate()
		require.Error(t, err, url)
		require.NotContains(t, err.Error(), "secret")
	}
}
