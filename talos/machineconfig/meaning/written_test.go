package meaning

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
)

func TestAsWritten_KeepsNamesBesideUnrelatedChanges(t *testing.T) {
	const oldForm = "machine: {sysctls: {vm.swappiness: '10'}}"
	newForm := typed("KubeNodeConfig", "labels: {rack: a}")
	removed := generated(t, 14, machine.TypeWorker, newForm)
	added := generated(t, 14, machine.TypeWorker, oldForm)
	require.ElementsMatch(t, []string{"KubeNodeConfig.labels.rack: a -> ", "machine.sysctls.vm.swappiness:  -> 10"}, lines(AsWritten(removed, added)))
}

func TestAsWritten_IgnoresAMove(t *testing.T) {
	before := generated(t, 14, machine.TypeWorker, "machine: {sysctls: {vm.swappiness: '10'}}")
	after := generated(t, 14, machine.TypeWorker, typed("SysctlConfig", "params: {vm.swappiness: '10'}"))
	require.Empty(t, AsWritten(before, after))
}

func TestAsWritten_OmitsTheDocumentOfItsFirstField(t *testing.T) {
	empty := generated(t, 15, machine.TypeControlPlane)
	filled := generated(t, 15, machine.TypeControlPlane, typed("EtcdMemberConfig", "extraArgs: {a: b}"))
	require.Equal(t, []string{"EtcdMemberConfig.extraArgs.a:  -> b"}, lines(AsWritten(empty, filled)))
	require.Equal(t, []string{"EtcdMemberConfig.extraArgs.a: b -> "}, lines(AsWritten(filled, empty)))
}
