package restorecmd

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/disaster"
	"ichor.maesh.dev/recovery"
)

func TestACancelledRestoreThatTheCommandEndedIsNotCalledARecovery(t *testing.T) {
	var out bytes.Buffer
	r := &recoveryReport{Recovery: &disaster.Recovery{Name: "prod"}, source: &snapshots.Source{}, out: &out}
	require.NoError(t, r.result(&disaster.Proposal{Action: disaster.Resume}, &recovery.Marker{Phase: recovery.PhaseDone, Cancelled: true,
		Snapshot: recovery.Snapshot{Name: "etcd-20261129T100000Z.snapshot.age"}, Notes: []string{"cp-3 was the last"}}))
	require.Contains(t, out.String(), "prod was not restored: finished cancelling the restore from etcd-20261129T100000Z.snapshot.age\ncp-3 was the last\n")
	require.NotContains(t, out.String(), "Recovered")
}

func TestResumeCommand(t *testing.T) {
	cmd := RestoreCommand(&cli.App{Terminal: &cli.Terminal{}})
	require.NoError(t, cmd.ParseFlags([]string{"--recover-cluster", "--fleet", "my fleet", "--cluster", "prod", "--without", "cp-3", "--wipe", "cp-1", "--start-over",
		"--confirm", "prod", "--state", "s3://ichor/prod"}))
	require.Equal(t, "ichor restore --recover-cluster --cluster prod --fleet 'my fleet' --state s3://ichor/prod --without cp-3", resumeCommand(cmd))
}
