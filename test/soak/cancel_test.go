package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestCancel_RunThatEndsAnInterruptedDrainRemovesTheCordon(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		name := s.sign(s.cluster.c, "  kind: node\n  node:\n    machineRef:\n      name: w-1\n      uuid: "+s.machine("w-1").UUID+"\n    action: reboot\n", false, time.Hour)
		s.push("a reboot")
		require.Nil(s.t, s.apply(func(p *process) { killAt(p, "after Cordon") }))
		require.NotEmpty(s.t, s.each(cordonOf))

		s.control(s.cluster, s.operationNamed(name), false, "")
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(s.t, clusterstate.OperationCancelled, s.operationNamed(name).Phase)
		require.Empty(s.t, s.calls("reboot"))
	}, withoutAgent)
}

// killAt kills the process at the first point with the given prefix.
func killAt(p *process, prefix string) {
	var watch func(string)
	watch = func(point string) {
		if strings.HasPrefix(point, prefix) {
			p.kill(point)
			return
		}
		p.after(1, watch)
	}
	p.after(1, watch)
}
