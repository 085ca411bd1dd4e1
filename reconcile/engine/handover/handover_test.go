package handover

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A stored record may have no phase.
func TestTransitions(t *testing.T) {
	old := facts{lease: lease{state: oldLeads}, othersHealthy: true}
	changed := facts{lease: lease{state: changedLeads}}
	for name, c := range map[string]struct {
		stored string
		facts  facts
		want   clusterstate.HandoverPhase
	}{
		"the old one leads":            {`{"phase":"queued"}`, old, "releasing"},
		"no healthy successor":         {`{"phase":"waiting"}`, facts{lease: old.lease}, "waiting"},
		"a release takes time":         {`{"phase":"releasing"}`, facts{lease: old.lease, othersHealthy: true, justReleased: true}, "waiting"},
		"unreadable":                   {`{"phase":"waiting"}`, facts{}, "waiting"},
		"unreadable for too long":      {`{"phase":"waiting"}`, facts{deadlinePassed: true}, "timedOut"},
		"unreadable after a proof":     {`{"phase":"proved"}`, facts{}, "waiting"},
		"nobody leads in time":         {`{"phase":"waiting"}`, facts{lease: lease{state: electing}, deadlinePassed: true}, "timedOut"},
		"a new agent keeps the stop":   {`{"phase":"timedOut"}`, facts{}, "timedOut"},
		"readable again":               {`{"phase":"timedOut"}`, old, "releasing"},
		"lost twice":                   {`{"phase":"waiting","lost":2}`, old, "failed"},
		"the last release is awaited":  {`{"phase":"releasing","releases":4}`, facts{lease: lease{state: electing}}, "waiting"},
		"the old one always wins":      {`{"phase":"waiting","releases":4}`, old, "failed"},
		"a late proof":                 {`{"phase":"failed","lost":2}`, changed, "proved"},
		"a new commit after a failure": {`{"commit":"earlier","phase":"failed","lost":2,"failed":true}`, old, "releasing"},
	} {
		t.Run(name, func(t *testing.T) {
			state := &clusterstate.State{Handover: &clusterstate.Handover{Machine: "a"}}
			require.NoError(t, json.Unmarshal([]byte(c.stored), state.Handover))
			d := &steps.Decision{In: &core.Input{State: state, Now: time.Now()}, Next: state, Wanted: []string{"a", "b"}}
			Track(d)
			require.Equal(t, c.want, next(begin(d, "a", c.facts.lease), c.facts))
		})
	}
}
