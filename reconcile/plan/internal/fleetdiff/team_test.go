package fleetdiff

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/teamfile"
)

func teamEdits(was, is string) []string {
	fleet := func(text string) *schema.Fleet {
		return &schema.Fleet{Tree: fstest.MapFS{teamfile.Name: {Data: []byte(text)}}}
	}
	result := Compare(fleet(was), fleet(is), nil, func(string) bool { return true })
	return xslices.Map(result.Edits, func(e Edit) string { return e.Text })
}

func TestCompareTeam_ReadsEveryDocument(t *testing.T) {
	t.Parallel()
	const state = "state: s3://state/fleet\n"
	require.Equal(t, []string{"state-endpoint: https://other.example"}, teamEdits(state, state+"---\nstate-endpoint: https://other.example\n"))
	require.Equal(t, []string{".ichorteam changes"}, teamEdits(state, state+"---\n"+state))
	require.Empty(t, teamEdits(state, "---\n# A comment.\n---\n"+state))
}

func TestCompareTeam_HidesCredentials(t *testing.T) {
	t.Parallel()
	for line, field := range map[string]string{
		"state-endpoint: https://token0123456789@s3.example":      "state-endpoint",
		"state-endpoint: https://ci:short@s3.example":             "state-endpoint",
		"age-identity: AGE-SECRET-KEY-1QQQQ":                      "age-identity",
		"agent: {notify: ['https://chat.example/hooks/T0/B0/X']}": "agent.notify",
	} {
		require.Equal(t, []string{field + " is added"}, teamEdits("", line))
		require.Equal(t, []string{field + " is removed"}, teamEdits(line, ""))
	}
}
