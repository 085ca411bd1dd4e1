package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBrief_NamesEveryRebootOnOneScreen(t *testing.T) {
	for rollout, want := range map[string]string{
		"{}": "w-1 to w-100, one after another: drain, install Talos v1.13.7, reboot\n",
		"{parallelWorkers: 10, maxUnavailableWorkers: 10}": "w-1 to w-100, in 13 waves of up to 10: drain, install Talos v1.13.7, reboot\n",
	} {
		base := newRepository(t)
		base.spec("  rollout: " + rollout + "\n")
		for n := 3; n <= 100; n++ {
			name := fmt.Sprint("w-", n)
			own := strings.NewReplacer("10.0.0.59", fmt.Sprint("10.0.1.", n), "111111111159", fmt.Sprintf("%012d", n))
			base.write("clusters/prod/machines/"+name+".yaml", own.Replace(fmt.Sprintf(approvedMachine, name, "worker", 59)))
		}
		r := base.copy()
		r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7")
		printed := text(t, r.planned(base, r.identities).WriteBrief)
		require.Contains(t, printed, want)
		require.Contains(t, printed, "1. cp-1: drain, install Talos v1.13.7, reboot\n")
		require.LessOrEqual(t, strings.Count(printed, "\n"), 15, printed)
	}
}
