package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestOutcome_RevertInAFileWithAnotherChange(t *testing.T) {
	t.Parallel()
	const (
		base     = "machine:\n  sysctls:\n    vm.max_map_count: '1'\n"
		change   = "    vm.swappiness: '1'\n"
		adjusted = "    vm.swappiness: '2'\n"
		other    = "  nodeAnnotations:\n    example.com/rack: a\n"
	)
	for name, c := range map[string]struct {
		later []string
		want  string
	}{
		"reverted":  {[]string{other}, "reverted"},
		"restored":  {[]string{other, change + other}, "landed"},
		"corrected": {[]string{adjusted + other}, "superseded"},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 0, func(s *scenario) {
				s.commit(base)
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.commit(base + change)
				first := s.w.git.Tip()
				s.commit(base + change + other)
				second := s.w.git.Tip()
				for _, text := range c.later {
					s.commit(base + text)
				}
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.sleep(time.Minute)
				require.Equal(s.t, c.want, s.row(first).Verdict())
				require.Equal(s.t, "landed", s.row(second).Verdict())
			}, unreported)
		})
	}
}
