package soak

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/crashmatrix"
)

// atEachPoint calls run with the points 1, 2 and so on, until the process outlives the procedure.
// `make crash` tries every point, and other runs try one in each stride.
func atEachPoint(t *testing.T, procedure string, stride int, run func(t *testing.T, point int) (killed bool)) {
	if crashmatrix.Full() {
		stride = 1
	} else if testing.Short() {
		stride = 2*stride + 1
	}
	// A sample starts at the third point, which stores the outcome of the first call or precedes it.
	first := min(stride, 3)

	t.Run(procedure, func(t *testing.T) {
		t.Parallel()
		count := crashmatrix.Of(t, procedure, crashmatrix.Modelled)
		for point := first; ; point += stride {
			killed := false
			t.Run(fmt.Sprint(point), func(t *testing.T) {
				killed = run(t, point)
				require.True(t, killed || point > first, "the crash points were not reached")
			})
			if !killed {
				return
			}
			count.Found(stride)
			count.Killed(1, 1)
		}
	})
}

// killAtEffect kills the process after its nth state write or mutating call.
func killAtEffect(p *process, n int) {
	effect := regexp.MustCompile(`^after (put prod/state.json|Bootstrap|Install|Upgrade|Reboot|Shutdown|EtcdForfeit|Apply|ServiceRestart|Cordon|Evict|Uncordon|PatchSpec)`)
	var count func(string)
	count = func(point string) {
		if effect.MatchString(point) {
			if n--; n == 0 {
				p.kill(point)
				return
			}
		}
		p.after(1, count)
	}
	p.after(1, count)
}

// killAtEachEffect plays a scenario once for each point. The scenario calls arm where the points start.
func killAtEachEffect(t *testing.T, procedure string, workers int, scene func(s *scenario, arm func()), options ...func(*scenario)) {
	atEachPoint(t, procedure, 4, func(t *testing.T, n int) (killed bool) {
		play(t, 1, workers, func(s *scenario) {
			first := s.hosts[0].process
			scene(s, func() { s.locked(func() { killAtEffect(first, n) }) })
			killed = first.isDead()
		}, options...)
		return killed
	})
}
