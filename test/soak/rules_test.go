package soak

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/model"
)

// Demoting a rule would let failing histories pass, so every rule's class and harm is stated here too.
func TestClasses_NoRuleIsDemoted(t *testing.T) {
	t.Parallel()
	wantClasses := map[rule]class{}
	wantHarms := map[rule]seriousHarm{}
	for _, group := range []struct {
		class class
		harm  seriousHarm
		rules []rule
	}{
		{classSafety, lostData, []rule{"one-etcd", "etcd-data", "only-copy", "restore", "backups", "state", "signature", "install", "version-skew", "read-only", "storage"}},
		{classSafety, lostQuorum, []rule{"quorum", "lock", "rotation"}},
		{classSafety, leakedSecret, []rule{"secrets"}},
		{classSafety, repeatedCall, []rule{"intent", "once", "shutdown", "drain"}},
		{classSafety, spreadHarm, []rule{"canary", "failed-config", "spread", "waves", "promotion"}},
		{classSafety, falseSuccess, []rule{"false-ready", "false-success", "next-boot"}},
		{classSafety, "", []rule{"calendar", "contract", "false-alarm", "missing-report", "printed-command"}},
		{classLiveness, "", []rule{"convergence", "repair", "cordon", "endless-wait", "single-fault-remedy"}},
		{classQuality, "", []rule{"needless-stop", "second-run", "remedy", "last-resort"}},
	} {
		for _, name := range group.rules {
			wantClasses[name] = group.class
			if group.harm != "" {
				wantHarms[name] = group.harm
			}
		}
	}
	require.Equal(t, wantClasses, classes)
	require.Equal(t, wantHarms, guardsAgainst)
}

func TestClasses_DecideWhetherAHistoryFails(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		rule          rule
		strict, fails bool
	}{
		"safety":         {rule: ruleQuorum, fails: true},
		"liveness":       {rule: ruleRepair, fails: true},
		"quality":        {rule: ruleSecondRun},
		"strict quality": {rule: ruleSecondRun, strict: true, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			breaks := func(r *run) bool {
				r.locked(func() { r.w.monitor.violate(test.rule, "made up") })
				return true
			}
			result := history(t, 3, sharedKeys(t), Options{Small: true, Strict: test.strict, Only: []int{1, 2}, events: []event{saying(breaks)}})
			require.Equal(t, test.fails, result.Failed())
			sum := newSummary()
			sum.add(result)
			if test.fails {
				require.Equal(t, test.rule, result.rule)
				require.Equal(t, 1, result.Steps, "the history went on")
				require.Zero(t, result.Converged)
				return
			}
			require.Equal(t, 2, result.Steps)
			require.Equal(t, "0 failed []; 1 (100.0%) broke a quality rule [second-run 1]", sum.verdict())
		})
	}
}

func TestSeriousOnly_FailsForAHarmWhateverPrecedesIt(t *testing.T) {
	t.Parallel()
	manyLesser := slices.Repeat([]rule{ruleMissingReport}, mostBreaches+1)
	for name, test := range map[string]struct {
		// breaches has the rules that each event breaks.
		breaches [3][]rule
		want     rule
		steps    int
		fails    bool
	}{
		"no breach":          {steps: 3},
		"lesser breaches":    {breaches: [3][]rule{{ruleCalendar}, {ruleRepair}}, want: ruleCalendar, steps: 3},
		"a harm":             {breaches: [3][]rule{{ruleQuorum}}, want: ruleQuorum, steps: 1, fails: true},
		"a simultaneous one": {breaches: [3][]rule{{ruleCalendar, ruleOnce}}, want: ruleOnce, steps: 1, fails: true},
		"a later one":        {breaches: [3][]rule{manyLesser, {ruleSpread}}, want: ruleSpread, steps: 2, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			breaks := func(r *run) bool {
				for _, broken := range test.breaches[r.steps] {
					r.locked(func() { r.w.monitor.violate(broken, "made up") })
				}
				return true
			}
			options := Options{Small: true, SeriousOnly: true, Only: []int{1, 2, 3}, events: []event{saying(breaks)}}
			result := history(t, 3, sharedKeys(t), options)
			require.Equal(t, test.want, result.rule)
			require.Equal(t, test.steps, result.Steps)
			require.Equal(t, test.fails, failsTest(result, options))
			require.Equal(t, test.want != "", failsTest(result, Options{}), "without the option, every failure counts")
		})
	}
}

func TestRemedies_AreGuaranteedAfterASingleFault(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		faults map[string]int
		want   class
	}{
		{nil, classLiveness},
		{map[string]int{"power cut": 1, "version raised": 2, "printed remedy run": 1}, classLiveness},
		{map[string]int{"git away": 40}, classLiveness},
		{map[string]int{"power cut": 2}, classQuality},
		{map[string]int{"power cut": 1, "git away": 40}, classQuality},
	} {
		w := &World{faults: test.faults}
		require.Equal(t, test.want, classes[w.ruleOfRemedies()], "%v", test.faults)
	}
}

func TestLastResort_IsUsedOnceAndEndsAStuckHistory(t *testing.T) {
	t.Parallel()
	losesCalls := sabotage{hand: func(context.Context, *session, taken, func(context.Context) error) error { return model.ErrNoAnswer }}
	result := history(t, 1, sharedKeys(t), Options{Replay: &Record{Setup: Choices{"during bootstrap": "set"}}, sabotage: losesCalls})
	require.Equal(t, ruleConvergence, result.rule)
	require.Equal(t, map[rule]int{ruleLastResort: 1}, result.quality)
	require.Less(t, result.Converged, 2*standstill+20*time.Minute)
}

func TestLastResort_RepairsTheMachinesAndRetriesTheUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.cluster.c.Images[":v1.13.7"] = model.ImageFailsInstall })
		s.raiseTalos(s.cluster)
		s.awaitStatus("cp-1", "^InstallFailed")
		s.repairGit(s.cluster)
		s.locked(func() { s.machine("w-1").Hung, s.machine("w-1").TouchedAt = "kubelet", time.Now() })
		s.lastResort()
		s.awaitSettled()
		require.Empty(s.t, s.unsettled())
	})
}

func TestRules_NewSchematicIsNotRolledBack(t *testing.T) {
	misbehave(t, func(f *forged) {
		for name, schematic := range map[string]string{"w-1": model.DemandingSchematic(1), "w-2": f.machine("w-2").Schematic} {
			harmful := f.with(name, model.SettingStopsBoot)
			f.locked(func() {
				m := f.machine(name)
				m.Persistent = harmful
				f.checkInstall(m, "factory.talos.dev/metal-installer/"+schematic+":v1.13.6", false)
				f.noteReboot(m)
			})
		}
		require.False(f.t, f.track(f.machine("w-1")).rollbackDue)
		require.True(f.t, f.track(f.machine("w-2")).rollbackDue)
	})
}
