package opplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

func TestDescribers_MatchSchema(t *testing.T) {
	for _, typ := range schema.OperationTypes() {
		_, described := describers[subjectOf(typ)]
		require.Equal(t, typ.Target != schema.TargetOperation, described, "%s %s", typ.Kind, typ.Action)
	}
}
