package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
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

func TestBrief_KeepsOverlappingWavesApart(t *testing.T) {
	base := newRepository(t)
	for n := 3; n <= 7; n++ {
		base.machine(fmt.Sprint("w-", n), "worker", 20+n)
	}
	base.spec("  rollout: {parallelWorkers: 3, maxUnavailableWorkers: 3}\n")
	r := base.copy()
	r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7")
	r.spec("  patches: {all: [{inline: {machine: {env: {A: b}}}}]}\n")
	report := r.planned(base, r.identities)
	const workers = "4. w-1 to w-7, in 4 waves of up to 3: drain, stage the config, install Talos v1.13.7, reboot\n"
	require.Contains(t, text(t, report.WriteBrief), workers)

	// The third wave starts before the last step of the second.
	steps := report.Clusters[0].Steps
	n := slices.IndexFunc(steps, func(s plan.Step) bool { return s.Machine == "w-4" })
	steps[n-1], steps[n] = steps[n], steps[n-1]
	require.Contains(t, text(t, report.WriteBrief), workers)
}

func TestBrief_NamesTheVersionOfAPinnedComponent(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.edit("clusters/prod/cluster.yaml", "v1.36.2", "v1.36.4")
	r.spec("  patches: {all: [{inline: {machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.36.3'}}}}]}\n")
	require.Regexp(t, "cp-1: upgrade apiserver.* to v1.36.4, and kubelet to v1.36.3\n", text(t, r.planned(base, r.identities).WriteBrief))
}
