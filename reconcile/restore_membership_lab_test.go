//go:build !unit

package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/talossim"
)

// onTalos115 declares Talos 1.15 with its own contract. Modelled machines also boot it.
func onTalos115(l *lab, patches string) *restoreLab {
	const file = "clusters/prod/cluster.yaml"
	l.fleet.write(file, strings.NewReplacer("v1.13.6", "v1.15.0", "v1.13", "v1.15").Replace(string(l.fleet.files[file].Data))+patches)
	l.amend()
	if l.model != nil {
		l.model.Lock()
		for _, m := range l.model.Machines {
			m.Version = "v1.15.0"
		}
		l.model.Unlock()
	}
	return newRestoreLab(l)
}

// Without an API server, the agent's pod would not start again.
func TestRestore_Talos115RebootsTheAgentsMachineLast(t *testing.T) {
	t.Parallel()
	onModel(t, 3, 0, func(t *testing.T, inner *lab) {
		l := onTalos115(inner, "")
		l.nodeName = l.leader()
		m := l.moment()
		since := l.tally(mutations()...)
		l.restores("hosted", m, accepting)
		l.agent(func(Report) bool { return len(since()["Reboot"]) > 0 })
		require.Equal(t, map[string]int{l.target(): 1}, since()["Bootstrap"])
		require.Zero(t, since()["Reboot"][l.nodeName])

		l.cameBack(l.agent(whole("hosted")), "hosted", m)
		require.Equal(t, map[string]int{l.target(): 1}, since()["Reset"])
		require.NotEqual(t, l.nodeName, l.target())
	})
}

func TestLong_RestoreOnTalos115WithoutDiscovery(t *testing.T) {
	t.Parallel()
	l := onTalos115(newSimulatedLabWith(t, talossim.Options{ControlPlanes: 3, TalosVersion: "v1.15.0"}),
		"  patches: {all: [{inline: {apiVersion: v1alpha1, kind: DiscoveryServiceConfig, name: default, $patch: delete}}]}\n")
	l.nodeName = "cp-1" // It is the endpoint, and the agent's machine is never the target.
	m := l.moment()
	l.restores("alone", m, accepting)
	l.cameBack(l.agent(whole("alone")), "alone", m)
	require.NotEqual(t, "cp-1", l.target())
}
