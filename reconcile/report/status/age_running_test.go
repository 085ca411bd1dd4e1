package status

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExpire_OnlyAFinishedRunIsExempt(t *testing.T) {
	for name, c := range map[string]struct {
		running bool
		age     int64
		stale   bool
	}{
		"finished":            {false, 600, false},
		"running, observing":  {true, 20, false},
		"running, but silent": {true, 600, true},
	} {
		t.Run(name, func(t *testing.T) {
			status := ClusterStatus{Ready: true, Reason: "Ready",
				Freshness: &Freshness{ConfirmedAt: "2030-01-01T00:00:00Z", AgeSeconds: c.age, Once: true, Running: c.running}}
			require.Equal(t, c.stale, status.Expire(0).Freshness.Stale)
		})
	}
}
