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
			base.machine(fmt.Sprint("w-", n), "worker", 20+n)
		}
		r := base.copy()
		r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7")
		printed := text(t, r.planned(base, r.identities).WriteBrief)
		require.Contains(t, printed, want)
		require.Contains(t, printed, "1. cp-1: drain, install Talos v1.13.7, reboot\n")
		require.LessOrEqual(t, strings.Count(printed, "\n"), 15, printed)
	}
}
