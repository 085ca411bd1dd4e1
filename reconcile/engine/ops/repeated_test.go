package ops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestACallThatMayBeRepeatedIsGivenUpForItsTimeAndNeverForItsNumberAlone(t *testing.T) {
	const limit = 20 * time.Minute
	for name, test := range map[string]struct {
		asked int
		since time.Duration
		due   time.Duration
		over  bool
	}{
		"the first goes out at once":                   {0, 0, 0, false},
		"so do the second and the third":               {2, time.Second, 0, false},
		"two that took all its time are not enough":    {2, time.Hour, 0, false},
		"the fourth has a pause":                       {3, time.Second, 30 * time.Second, false},
		"the fifth has a longer one":                   {4, time.Minute, 90 * time.Second, false},
		"so has the sixth":                             {5, 2 * time.Minute, 3 * time.Minute, false},
		"many within a short time are not given up":    {50, limit - time.Second, limit / 40 * 48 * 49 / 2, false},
		"three are given up once the time is used up":  {3, limit, 30 * time.Second, true},
		"so are more, whenever the next would be due":  {9, limit, 14 * time.Minute, true},
		"the last that fits into the time is the 11th": {10, limit - time.Second, 18 * time.Minute, false},
		"a 12th would come too late":                   {11, limit - time.Second, 22*time.Minute + 30*time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			due, over := Repeated(test.asked, test.since, limit)
			require.Equal(t, test.due, due)
			require.Equal(t, test.over, over)
		})
	}
}
