package e2e

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLong_Excluded_MachinesReturn follows the printed remedies from a lost quorum, through the
// return of the lost machines with their disks, to a healthy cluster.
func TestLong_Excluded_MachinesReturn(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]struct {
		network string
		restore func(l laptop) string
	}{
		"live": {"127.0.252", func(l laptop) string {
			commands := l.restoreRemedy()
			l.confirm(commands[0])
			return l.run(0, "cd fleet; "+commands[1]+" --confirm prod --local-data-loss accepted")
		}},
		"recover-cluster": {"127.0.253", func(l laptop) string {
			return l.run(0, "cd fleet; ichor restore --recover-cluster --from-survivor --wipe cp-1 --without cp-2 --without cp-3 --confirm prod") +
				l.run(0, "cd fleet; ichor apply --yes || true")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l, etcd := newThree(t, story.network)
			lost := []string{"cp-2", "cp-3"}
			for _, name := range lost {
				require.NoError(t, l.farm.Node(name).PowerOffAndRefuse())
			}
			out := story.restore(l)
			t.Log(out)
			require.Regexp(t, `off\s+until\s+its\s+disk\s+is\s+wiped`, out)
			require.NotContains(t, out, "match no known machine")
			status := l.run(1, "cd fleet; ichor status")
			require.Regexp(t, `[Kk]eep\s+it\s+off`, status)
			require.NotContains(t, status, "power")
			etcd.put("/registry/restored")

			for _, name := range lost {
				l.farm.Node(name).PowerOn()
			}
			status = l.run(1, "cd fleet; until ichor status -o json | grep -q 'running again on cp-2, cp-3'; do sleep 1; done; ichor status")
			t.Log(status)
			l.run(0, "cd fleet; ichor backup now --yes --follow")

			for _, name := range lost {
				status = l.run(0, "cd fleet; until ichor status | grep 'ichor etcd rejoin'; do sleep 1; done")
				command := regexp.MustCompile(`ichor etcd rejoin [^\n']*`).FindString(status)
				require.Contains(t, command, name)
				t.Log(l.run(0, "cd fleet; "+command+" --confirm "+name))
			}
			l.run(0, "cd fleet; ichor apply --yes; ichor status")
			for _, name := range lost {
				found, _ := etcd.holds(name, "/registry/restored")
				require.Len(t, found, 1, name)
			}
		})
	}
}
