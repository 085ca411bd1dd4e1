package revisions

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
)

func TestOrigins(t *testing.T) {
	const typo, moved, other = "a.yaml:9:3: no field rolle", "a.yaml:12:3: no field rolle", "b.yaml:2: count is even"
	for name, c := range map[string]struct {
		findings [][]string
		want     []string
	}{
		"applied":         {[][]string{{typo}, nil}, nil},
		"the newest":      {[][]string{nil, {typo}}, []string{"1"}},
		"an earlier one":  {[][]string{nil, {typo}, {typo}, {moved}}, []string{"1"}},
		"two mistakes":    {[][]string{{typo}, {typo}, {typo, other}}, []string{"2", "0"}},
		"one is repaired": {[][]string{{typo}, {typo, other}, {other}}, []string{"1"}},
		"made again":      {[][]string{{typo}, nil, {typo}, {typo}}, []string{"2"}},
	} {
		var s Selection
		for n, findings := range c.findings {
			s.Steps = append(s.Steps, Step{Revision: &gitsource.Revision{Commit: strconv.Itoa(n)}, Findings: findings})
			s.Refused = findings
		}
		require.Equal(t, c.want, s.Origins(), name)
	}
}
