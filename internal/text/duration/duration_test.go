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
	for text, cause := range map[string]string{
		"30": "with a unit", "1h 30m": "no spaces", "3 days": "its units", "1y": "its units", "2H": "its units", "999999w": "too long", "soon": "such as", "1.2.3d": "such as",
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, cause, text)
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
