package converge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/statefile"
)

func TestRollback_PrecedesNewerConfig(t *testing.T) {
	rollback := &statefile.Rollback{Digest: "broken", To: "working"}
	rendered := &core.ConfigView{Wanted: "working"}
	for name, c := range map[string]struct {
		active   string
		previous *core.ConfigView
		rollout  *statefile.RolloutState
		precedes bool
	}{
		"not started":  {"broken", rendered, nil, true},
		"booting":      {"working", rendered, &statefile.RolloutState{Digest: "working"}, true},
		"finished":     {"working", rendered, nil, false},
		"stopped":      {"broken", rendered, &statefile.RolloutState{Digest: "working", Stopped: "refused"}, false},
		"not rendered": {"broken", nil, nil, false},
		"unsafe":       {"broken", &core.ConfigView{Wanted: "working", Unsafe: "it changes the subnets"}, nil, false},
	} {
		seen := core.Seen{Config: core.ConfigView{Active: c.active, Wanted: "newer"}, Previous: c.previous}
		require.Equal(t, c.precedes, precedesNewerConfig(rollback, c.rollout, seen), name)
	}
}
