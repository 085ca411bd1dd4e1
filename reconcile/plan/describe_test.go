package plan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
)

func TestStep_RevertOfStagedChangeIsNotANewConfig(t *testing.T) {
	c := clusterPlan{planner: &planner{options: Options{Scrubber: scrub.New()}}}
	confirm := forecast.Step{Machine: "w-1", Action: &core.Action{Kind: core.ActConfirm, Digest: "wanted"}}
	for active, want := range map[string]string{
		"old":    "w-1 confirms the new config",
		"wanted": "w-1 keeps the config that it already runs, also after a reboot",
	} {
		in := core.Input{Seen: map[string]core.Seen{"w-1": {Config: core.ConfigView{Active: active}}}}
		require.Equal(t, want, c.step(confirm, in).Sentence)
	}
}
