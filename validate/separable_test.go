package validate

import (
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The agent validates clusters apart, which is right only if it knows every way from one to another.
func TestSeparable_KnowsEveryFleetFunction(t *testing.T) {
	var used []string
	for _, call := range regexp.MustCompile(`\bfleet\.(\w+)\(`).FindAllStringSubmatch(builtin, -1) {
		used = append(used, call[1])
	}
	slices.Sort(used)
	require.Equal(t, []string{"followsItself", "hasCluster", "inside", "machinesWithUUID", "oldMachinesWithUUID", "oldOperationsIn", "oldOperationsOf", "renamedTo", "rivals", "targets"},
		slices.Compact(used), "cover the new function in Engine.Keys or Engine.Separable")
}
