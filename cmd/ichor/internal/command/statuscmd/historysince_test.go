package statuscmd

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func FuzzParseSince(f *testing.F) {
	for _, value := range []string{"36h", "2d", "9999 weeks ago", "2.days", "Tuesday", "yesterday", "2026-11-29", "-1h"} {
		f.Add(value)
	}
	now := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, value string) {
		start, err := parseSince(value, now)
		if err != nil {
			require.ErrorContains(t, err, "--since")
		} else if !strings.Contains(value, "-") {
			require.False(t, start.After(now), "only a date can lie in the future")
		}
	})
}
