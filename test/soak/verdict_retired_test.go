package soak

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
)

func (s *scenario) allowRetirement() {
	const file = "clusters/prod/cluster.yaml"
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/allow-delete: prod}}", 1)
	s.push("allow the deletion")
	s.awaitReady()
}

func (s *scenario) pushRetirement() {
	s.w.commit("retire prod", fstest.MapFS{"README.md": {Data: []byte("A fleet.")}})
}

func TestVerdict_RefusedReturnOfARetiredClusterIsAFault(t *testing.T) {
	tryChange(t, 0, func(s *scenario) {
		s.allowRetirement()
		s.pushRetirement()
		s.requireVerdictOf(status.VerdictOK, "")
		require.Equal(s.t, "NoCluster", s.read().Reason)

		s.commit("machine: {sysctl: {vm.swappiness: '1'}}")
		s.requireVerdictOf(status.VerdictFault, "RevisionRefused")
		s.pushRetirement()
		s.requireVerdictOf(status.VerdictOK, "")

		s.commit("")
		s.requireVerdictOf(status.VerdictOK, "")
		require.True(s.t, s.read().Ready)
	}, unreported)
}

func TestHistory_UndoneRetirementLeavesNoRowWithoutResult(t *testing.T) {
	tryChange(t, 0, func(s *scenario) {
		s.allowRetirement()
		s.pushRetirement()
		s.commit("")
		s.awaitReady()
		require.Equal(s.t, "success; success; success", s.results())
	}, unreported)
}
