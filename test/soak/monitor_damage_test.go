package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// The agent's check is off in a spelling that the rule does not read, so the rule sees an agent that misses every harm.
func TestLong_RulesFindEachFalseSuccess(t *testing.T) {
	t.Parallel()
	carriers := map[string]carrier{}
	for _, harm := range harms {
		carriers[harm.name] = harm.carriers[0]
	}
	for _, by := range laterHarms {
		carriers[by.name] = by
	}
	for harm, by := range carriers {
		t.Run(harm, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.startWorkload(model.Workload{Name: "web", Selector: "pool=apps"}, 2)
				if harm == "dead-mirror" { // It takes down only the pods that move.
					s.cluster.reboot++
					s.commitToWorkers(mirrorPatch(model.DeadMirror))
				} else {
					by.commit(s, harm)
				}
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.locked(func() {
					require.Len(s.t, s.w.monitor.broken, 1)
					require.Contains(s.t, s.w.monitor.broken[0], "false success")
					s.w.monitor.broken = nil
				})
			}, withPlugins, unreported, func(s *scenario) {
				s.cluster.poolKey = "pool"
				s.cluster.rollout = "workloads: {'enabled': false}"
			})
		})
	}
}

func TestRules_AcceptedDamage(t *testing.T) {
	t.Parallel()
	m := model.New("prod", 1).Add("w-1", schema.RoleWorker, "10.0.1.11", "uuid-1")
	damage := model.Casualty{Name: "shop/web", Machine: m}
	for _, c := range []struct {
		file, text string
		accepted   bool
	}{
		{"clusters/prod/cluster.yaml", "workloads: {timeout: 1m}", false},
		{"clusters/prod/cluster.yaml", "workloads: {enabled: false}", true},
		{"clusters/prod/cluster.yaml", "workloads: {ignore: [a/b, 'shop/*']}", true},
		{"clusters/prod/cluster.yaml", "workloads: {ignore: [shop/api]}", false},
		{"clusters/prod/machines/w-1.yaml", "name: w-1, annotations: {ichor.maesh.dev/paused: x}", false},
		{"operations/new.yaml", "uuid: uuid-1, skipGates: true", true},
		{"operations/new.yaml", "uuid: uuid-2, skipGates: true", false},
		{"operations/new.yaml", "uuid: uuid-1", false},
		{"operations/old.yaml", "uuid: uuid-1, skipGates: true", false},
	} {
		before := fleet{bad: map[string]string{"operations/old.yaml": c.text}}
		now := fleet{bad: map[string]string{c.file: c.text}}
		require.Equal(t, c.accepted, userAccepts(damage, before.tree(), now.tree()), "%s: %s", c.file, c.text)
	}
}
