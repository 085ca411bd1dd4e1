package duration

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{"3d": 72 * time.Hour, "1w1d2h": 194 * time.Hour, "1.5d": 36 * time.Hour, "90s": 90 * time.Second, "0": 0} {
		got, err := Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"30", "1h 30m", "3 days", "1y", "2H", "999999w", "soon", "1.2.3d"} {
		_, err := Parse(text)
		require.ErrorContains(t, err, "it must be a duration with a unit", text)
	}
}

func TestFormat(t *testing.T) {
	for _, text := range []string{"0s", "10s", "10m", "1m30s", "10h", "1h10m", "1h0m5s", "500ms"} {
		d, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, text, Format(d))
	}
}

func TestAge(t *testing.T) {
	for want, d := range map[string]time.Duration{
		"0s": -time.Second, "59s": 59 * time.Second, "5m": 330 * time.Second, "47h05m": 47*time.Hour + 5*time.Minute, "3d2h": 74 * time.Hour,
	} {
		require.Equal(t, want, Age(d))
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1w2d3h")
	f.Add("1.5h")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if want, standard := time.ParseDuration(text); standard == nil {
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
