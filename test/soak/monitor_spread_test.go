package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// A change is held at w-1. The agent's check is then turned off in a spelling that the rule does not read,
// so the rule sees an agent that ends the hold for whatever else the commit has.
func TestRules_FindAnAgentThatSpreadsHarm(t *testing.T) {
	t.Parallel()
	const second, third = "w-2 gets " + model.SettingLosesDriver, "w-3 gets " + model.SettingLosesDriver
	for name, test := range map[string]struct {
		workloads, paused string
		want              []string
	}{
		"another setting":   {workloads: "'enabled': false, timeout: 5m", want: []string{second, third}},
		"an older accept":   {workloads: "'enabled': false, accept: 'OLDER'", want: []string{second, third}},
		"an accepted hold":  {workloads: "'enabled': false, accept: 'HELD'", want: []string{third}},
		"another ignore":    {workloads: "'enabled': false, ignore: [shop/web]", want: []string{second, third}},
		"an ignored driver": {workloads: "'enabled': false, ignore: [" + model.CSIDriver + "]"},
		"a pause":           {workloads: "'enabled': false", paused: "w-1", want: []string{second, third}},
		"no check":          {workloads: "enabled: false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 3, func(s *scenario) {
				older := s.w.git.Tip()
				s.sleep(5 * time.Minute)
				s.commitToWorkers(fileWith(model.SettingLosesDriver))
				s.awaitProblem("WorkloadsWorse", 20*time.Minute)
				s.requireBreaches(ruleSpread)

				hashes := strings.NewReplacer("OLDER", older[:12], "HELD", s.w.git.Tip()[:12])
				s.cluster.rollout = fmt.Sprintf("workloads: {%s}", hashes.Replace(test.workloads))
				s.changeDuringPause(test.paused, fileWith(model.SettingLosesDriver), s.workerNames()...)
				s.await("the last worker", func(*clusterstate.State) bool { return s.machine("w-3").Hurt() != "" })
				s.requireBreaches(ruleSpread, test.want...)
			}, withPlugins)
		})
	}
}
