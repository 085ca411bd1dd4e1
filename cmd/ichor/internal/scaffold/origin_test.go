package scaffold_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/scaffold"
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
