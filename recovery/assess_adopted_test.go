package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
)

func TestAssess_AdoptedMachineMayCarryTheOtherMark(t *testing.T) {
	seen := configured(fact.No)
	seen.Owner = "theirs"
	a := Assessment{Machines: []Machine{{Name: "cp-1", Endpoint: "10.0.0.11"}}, Seen: map[string]Seen{"cp-1": seen}, Mark: "ours"}
	a.TakenFrom = map[string]string{"cp-1": "a third"}
	require.NotEmpty(t, Assess(a).Blockers)
	a.TakenFrom["cp-1"] = "theirs"
	require.Empty(t, Assess(a).Blockers)
}
