package soak

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShrink_KeepsTheEventsThatItsRuleNeeds(t *testing.T) {
	t.Parallel()
	for name, needed := range map[string][]string{"one event": {"7"}, "two distant ones": {"2", "19"}, "first and last": {"1", "20"}, "none": nil} {
		t.Run(name, func(t *testing.T) {
			names := func(h *Record) (list []string) {
				for _, e := range h.Events {
					list = append(list, e.Do)
				}
				return list
			}
			replay := func(h *Record) *Result {
				if slices.ContainsFunc(needed, func(do string) bool { return !slices.Contains(names(h), do) }) {
					return &Result{Record: h, rule: ruleLock}
				}
				return &Result{Record: h, rule: ruleQuorum}
			}
			whole := &Record{}
			for n := range 20 {
				whole.Events = append(whole.Events, Event{Do: fmt.Sprint(n + 1)})
			}
			require.Equal(t, needed, names(shrink(replay(whole), replay).Record))
		})
	}
}

func TestShrink_DropsInterruptionsFeaturesAndMachines(t *testing.T) {
	t.Parallel()
	replay := func(h *Record) *Result {
		paused := len(h.Events) == 1 && slices.ContainsFunc(h.Events[0].Interruptions, func(e Event) bool { return e.Do == "pause" })
		if paused && h.Setup["busy"] != "" && h.Setup["workers"] >= "2" {
			return &Result{Record: h, rule: ruleRepair}
		}
		return &Result{Record: h}
	}
	whole := &Record{Setup: Choices{"busy": "set", "zones": "set", "workers": "5", "further control planes": "2"},
		Events: []Event{{Do: "aim", Interruptions: []Event{{Do: "read"}, {Do: "pause"}, {Do: "commit"}}}}}
	want := &Record{Setup: Choices{"busy": "set", "workers": "2"}, Events: []Event{{Do: "aim", Interruptions: []Event{{Do: "pause"}}}}}
	require.Equal(t, want, shrink(replay(whole), replay).Record)
}
