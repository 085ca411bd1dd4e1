package ops

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

func TestProcedures_MatchSchema(t *testing.T) {
	var want []operationKey
	for _, typ := range schema.OperationTypes() {
		if typ.Target != schema.TargetOperation {
			want = append(want, operationKey{typ.Kind, typ.Action})
		}
	}
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(procedures())))
}
