package soak

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// bringUpReasons are those whose cases start before the cluster is healthy, unlike the remedyCases.
var bringUpReasons = []string{"BootstrapFailed"}

func TestRemedies_EndAStalledBootstrap(t *testing.T) {
	t.Parallel()
	for _, c := range stalls {
		for mode, setup := range map[string]func(*scenario){"agent": beforeReady, "no agent": withoutAgent} {
			t.Run(c.name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				play(t, 1, 1, func(s *scenario) {
					r := &reader{scenario: s, able: map[string]func(){c.edit: func() { c.correct(s) }}}
					r.repair()
					require.Equal(s.t, bringUpReasons, r.reasons)
					s.requireOneEtcd()
				}, setup, c.cause)
			})
		}
	}
}
