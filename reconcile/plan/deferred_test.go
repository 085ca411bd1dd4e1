package plan_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const kernelArguments = "  patches: {all: [{inline: {machine: {install: {extraKernelArgs: [quiet], grubUseUKICmdline: false}}}}]}\n"

func TestPlan_NamesTheMachineToUpgrade(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.spec(kernelArguments)
	report := r.planned(base, nil)
	require.Contains(t, report.Clusters[0].Machines[1].AtUpgrade, "'ichor node upgrade cp-2'")
	shown := text(t, report.WriteText)
	require.Regexp(t, `only with GRUB.*'ichor node upgrade cp-1' \(likewise for each of these machines\)`, shown)
	require.NotContains(t, shown+text(t, report.WriteJSON)+text(t, report.WriteMarkdown), "MACHINE")
}

func TestPlan_AdvisesNoSecondUpgrade(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.spec(kernelArguments)
	r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7")
	require.Empty(t, r.planned(base, nil).Clusters[0].Machines[0].AtUpgrade)
}
