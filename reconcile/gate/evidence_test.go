package gate

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// evidenceSession is a node as the connection of a repeated call sees it.
type evidenceSession struct {
	TalosSession
	stage   string
	running bool
	log     talos.InstallLog
}

func (s evidenceSession) Stage(context.Context) (talos.Stage, error) {
	return talos.Stage{Name: s.stage}, nil
}
func (s evidenceSession) InstallerRunning(context.Context) (bool, error) { return s.running, nil }
func (s evidenceSession) InstallLog(context.Context, string) (talos.InstallLog, error) {
	return s.log, nil
}

func TestRefuseRepeat(t *testing.T) {
	for _, c := range []struct {
		kind    core.ActionKind
		node    evidenceSession
		refused bool
	}{
		{core.ActReboot, evidenceSession{stage: "running"}, false},
		{core.ActReboot, evidenceSession{stage: "booting"}, false},
		{core.ActReboot, evidenceSession{stage: "rebooting"}, true},
		{core.ActShutdown, evidenceSession{stage: "shutting down"}, true},
		{core.ActLegacyUpgrade, evidenceSession{stage: "upgrading"}, true},
		{core.ActInstall, evidenceSession{stage: "running"}, false},
		{core.ActInstall, evidenceSession{stage: "running", running: true}, true},
		{core.ActInstall, evidenceSession{stage: "running", log: talos.InstallLog{Installs: 1}}, true},
	} {
		memory := &clusterstate.MachineState{}
		a := Attempt{Action: core.Action{Kind: c.kind, Machine: "w-1"}, Boot: "b1", State: &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": memory}}}
		require.NoError(t, new(Gate).refuseRepeat(t.Context(), c.node, talos.Target{}, a), "a first call needs no proof")
		memory.Unstarted = clusterstate.UnstartedCall{Action: string(c.kind), BootID: "b1"}
		if err := new(Gate).refuseRepeat(t.Context(), c.node, talos.Target{}, a); c.refused {
			require.ErrorIs(t, err, ErrRefused, "%+v", c)
		} else {
			require.NoError(t, err, "%+v", c)
		}
	}
}

func TestInstallEvidence(t *testing.T) {
	const wait = "(not settled)"
	for name, c := range map[string]struct {
		log              talos.InstallLog
		running, expired bool
		want             string
	}{
		"may still arrive":     {log: talos.InstallLog{Marked: true}, want: wait},
		"never started":        {log: talos.InstallLog{Marked: true}, expired: true, want: core.InstallNeverStarted},
		"holds the lock":       {log: talos.InstallLog{Marked: true}, running: true, expired: true, want: wait},
		"log is too short":     {expired: true},
		"succeeded":            {log: talos.InstallLog{Installs: 1, Image: "new", Exited: true}, want: core.InstallerExited(0)},
		"failed":               {log: talos.InstallLog{Installs: 1, Image: "new", Exited: true, ExitCode: 1}, want: core.InstallerExited(1)},
		"another image":        {log: talos.InstallLog{Marked: true, Installs: 1, Image: "other", Exited: true}},
		"two installers":       {log: talos.InstallLog{Marked: true, Installs: 2, Image: "new", Exited: true}},
		"has just started":     {log: talos.InstallLog{Marked: true, Installs: 1, Image: "new"}, want: wait},
		"ended without a code": {log: talos.InstallLog{Marked: true, Installs: 1, Image: "new"}, expired: true},
	} {
		output, settled := installEvidence(c.running, c.log, "new", c.expired)
		if !settled {
			output = wait
		}
		require.Equal(t, c.want, output, name)
	}
}
