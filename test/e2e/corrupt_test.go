package e2e

import (
	"context"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// blame raises a CORRUPT alarm that names a machine's member, as etcd's own check does.
func (r *restorable) blame(machine string) {
	require.NoError(r.t, r.with(machine, func(ctx context.Context, c *clientv3.Client) error {
		status, err := c.Status(ctx, c.Endpoints()[0])
		if err != nil {
			return err
		}
		_, err = etcdserverpb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx, &etcdserverpb.AlarmRequest{
			Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: status.Header.MemberId, Alarm: etcdserverpb.AlarmType_CORRUPT})
		return err
	}))
}

const consent = " --confirm prod --local-data-loss accepted"

var keptUntil = regexp.MustCompile(`stored\s+as\s+(etcd-\S+),\s+which\s+is\s+kept\s+until\s+at\s+least\s+\d{4}-`)

func TestLong_Corrupt_OnlyMember(t *testing.T) {
	l := newLab(t, "127.0.173").brief()
	etcd := &restorable{world: l.world}
	etcd.put("/registry/saved")
	l.run(0, "cd fleet; ichor backup now --yes --follow")
	etcd.put("/registry/late")
	etcd.blame("cp-1")

	advised := l.restoreRemedy()
	block := endingOf(t, l.run(1, "cd fleet; ichor backup now --yes --follow"))
	require.Regexp(t, `CORRUPT\s+alarm`, block)
	commands := firstRemedyIn(block)
	require.Equal(t, advised, commands[1:])
	l.confirm(commands[0]) // It cancels the backup.
	out := l.run(0, "cd fleet; "+advised[0]+consent)
	t.Log(out)
	require.True(t, etcd.has("/registry/saved"))
	require.False(t, etcd.has("/registry/late"))
	etcd.put("/registry/after")

	// The blamed data can be restored by name, and brings back no alarm.
	kept := keptUntil.FindStringSubmatch(out)
	require.NotNil(t, kept, out)
	out = l.run(0, "cd fleet; "+restoreNow+" --revision-bump=false --snapshot "+kept[1])
	require.Regexp(t, `had\s+a\s+CORRUPT\s+alarm`, out)
	require.True(t, etcd.has("/registry/late"))
	etcd.put("/registry/after")
}

func TestLong_Corrupt_OnlyMemberWithoutAnAgent(t *testing.T) {
	l := newLab(t, "127.0.174").brief()
	etcd := &restorable{world: l.world}
	etcd.put("/registry/late")
	etcd.blame("cp-1")

	const recoverNow = "cd fleet; ichor restore --recover-cluster --wipe cp-1 --confirm prod"
	require.Regexp(t, `(?s)CORRUPT\s+alarm.*to restore the last snapshot`, l.run(1, recoverNow+" --from-survivor"))
	out := l.run(0, recoverNow)
	require.NotContains(t, out, "--from-survivor")
	require.Regexp(t, keptUntil, out)
	require.False(t, etcd.has("/registry/late"))
	etcd.put("/registry/after")
}

func TestLong_Corrupt_OneOfThree(t *testing.T) {
	l, etcd := newThree(t, "127.0.175")
	etcd.put("/registry/saved")
	etcd.blame("cp-1")
	l.run(0, "cd fleet; ichor backup now --yes --follow")
	plan := l.run(0, "cd fleet; "+restoreNow+" --dry-run")
	require.Regexp(t, `taken\s+from\s+cp-2`, plan)
	snapshot := regexp.MustCompile(`etcd-\d+T\d+Z\.snapshot\.age`).FindString(plan)

	t.Log(l.typed(0, "cd fleet; "+l.remedyWith("ichor etcd rejoin cp-1")[0], "cp-1"))
	l.confirm(l.remedyWith("ichor etcd disarm")[0])
	require.True(t, etcd.has("/registry/saved"))
	etcd.put("/registry/after")

	// The snapshot that was taken during the alarm does not bring it back.
	l.run(0, "cd fleet; "+restoreNow+" --snapshot "+snapshot)
	require.False(t, etcd.has("/registry/after"))
	etcd.put("/registry/after")
}
