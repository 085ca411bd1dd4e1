package soak

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

var (
	busySeeds    = flag.Uint64("soak.busyseeds", uint64(len(harmlessChanges)), "how many harmless changes beside busy workloads are run")
	harmfulSeeds = flag.Uint64("soak.harmfulseeds", uint64(len(harms)), "how many harmful changes are run")
)

var harmlessChanges = []func(*scenario){
	func(s *scenario) { s.changeLive(s.cluster) },
	func(s *scenario) { s.changeAtBoot(s.cluster) },
	func(s *scenario) { s.raiseTalos(s.cluster) },
	func(s *scenario) { s.raiseKubernetes(s.cluster) },
	func(s *scenario) { s.commit(mirrorPatch("https://mirror.example.com")) },
	func(s *scenario) { s.commit(ipvs) },
}

// TestBusyHistories makes one good change to a small cluster whose workloads are deployed, scale, flap and break.
// Consecutive seeds take the kinds of change in turn.
func TestBusyHistories(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*busySeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			lot := lotOf(seed, 0)
			workers := 2 + lot.IntN(3)
			play(t, 1, workers, func(s *scenario) {
				s.sleep(time.Duration(30+lot.IntN(120)) * time.Second)
				s.forbidHolds()
				s.locked(func() { s.cluster.c.WorkloadReads = 0 })
				harmlessChanges[seed%uint64(len(harmlessChanges))](s)
				s.requireVerdict(clusterstate.ResultSuccess, "")
				s.locked(func() { require.Positive(s.t, s.cluster.c.WorkloadReads, "no workloads were compared") })
			}, withWorkloads, unreported, func(s *scenario) {
				s.cluster.inWaves(1 + lot.IntN(workers-1))
				s.cluster.deployVaried(fmt.Sprint("-", seed))
				s.cluster.c.Deploy(model.Workload{Name: "api", MinAvailable: 2}, 3)
				for n := range 1 + lot.IntN(4) { // The name determines when it is deployed.
					s.cluster.c.Deploy(model.Workload{Name: fmt.Sprint("app-", seed, "-", n), Busy: true}, 1+lot.IntN(5))
				}
			})
		})
	}
}

// carrier is a kind of commit that brings a harm, with a commit that removes it again.
type carrier struct {
	name   string
	commit func(s *scenario, harm string)
	repair func(s *scenario)
}

var (
	byLiveConfig = carrier{"live", func(s *scenario, harm string) { s.commit(sysctl(harm)) }, (*scenario).revertOrCorrect}
	byReboot     = carrier{"reboot", func(s *scenario, harm string) { s.commit(fileWith(harm)) }, (*scenario).revertOrCorrect}
	byTalos      = carrier{"talos", (*scenario).hurtingUpgrade, func(s *scenario) { s.bump("v1.13.8", "v1.36.2") }}
	byKubelet    = carrier{"kubelet", (*scenario).hurtingKubelet, func(s *scenario) { s.bump("v1.13.6", "v1.36.4") }}
	anyCarrier   = []carrier{byLiveConfig, byReboot, byTalos, byKubelet}
)

func byConfig(commit func(*scenario)) []carrier {
	return []carrier{{"config", func(s *scenario, _ string) { commit(s) }, (*scenario).revertOrCorrect}}
}

// harms lists each harm with the commits by which it shows.
var harms = []struct {
	name     string
	carriers []carrier
}{
	{model.SettingCrashesPods, anyCarrier},
	{model.SettingLosesDevice, anyCarrier},
	{model.SettingLosesDriver, anyCarrier},
	{model.SettingRejectsPods, anyCarrier},
	{model.SettingFailsLate, anyCarrier},
	{model.SettingStopsMounts, []carrier{byReboot, byTalos}},
	{"dead-mirror", byConfig(func(s *scenario) { s.commit(mirrorPatch(model.DeadMirror)) })},
	{"mistyped-label", byConfig(func(s *scenario) { s.mislabelWorkers(s.cluster) })},
	{"evicting-taint", byConfig(func(s *scenario) { s.taintNoExecute(s.workerNames()...) })},
	{"broken-proxy", byConfig(func(s *scenario) { s.commit(brokenProxy) })},
}

// laterHarms show only when a drain moves pods. The last has its cause in an older commit, on the control plane.
var laterHarms = []carrier{
	{"no-room", func(s *scenario, _ string) { s.commit(fileWith(model.SettingNoRoom)) }, (*scenario).revertOrCorrect},
	{"refused-pods", func(s *scenario, _ string) { s.refusePodsAndDrain() }, func(s *scenario) {
		if s.lot.IntN(2) == 0 {
			clear(s.fleet.bad)
		}
		delete(s.fleet.bad, controlPlanePatch)
		s.push("the revert of the cause")
	}},
}

// newPodHarms leave the running pods alone, and move none.
var newPodHarms = []carrier{
	{"stops-sandboxes", func(s *scenario, _ string) { s.commit(sysctl(model.SettingStopsSandboxes)) }, (*scenario).revertOrCorrect},
	{"kubelet-stops-sandboxes", func(s *scenario, _ string) { s.hurtingKubelet(model.SettingStopsSandboxes) }, byKubelet.repair},
	{"wrong-dns", func(s *scenario, _ string) { s.commit(wrongClusterDNS) }, (*scenario).revertOrCorrect},
	{"pod-limit", func(s *scenario, _ string) { s.commit("machine: {kubelet: {extraConfig: {maxPods: 1}}}") }, (*scenario).revertOrCorrect},
	{"renamed-scheduler", func(s *scenario, _ string) { s.commit(renamedScheduler) }, (*scenario).revertOrCorrect},
	{"stopped-scheduler", func(s *scenario, _ string) { s.commit(stoppedScheduler) }, (*scenario).revertOrCorrect},
}

// refusePodsAndDrain commits a flag that refuses new pods, and then a harmless change that reboots the workers.
func (s *scenario) refusePodsAndDrain() {
	s.commit(apiServerFlag(model.FlagRefusesPods))
	s.await("the flag", func(*clusterstate.State) bool { return s.machine("cp-1").Persistent.Has(model.FlagRefusesPods) })
	s.patchOnly(fileWith("valid"), s.workerNames()...)
	s.push("a file for the workers")
}

// harmOf gives consecutive seeds each harm in turn, and then each harm its next carrier.
func harmOf(seed uint64) (string, carrier) {
	round, n := seed/uint64(len(harms)), seed%uint64(len(harms))
	carriers := harms[n].carriers
	return harms[n].name, carriers[(round+n)%uint64(len(carriers))]
}

// revertOrCorrect removes every harmful config. In half of the cases, the commit has a new setting too.
func (s *scenario) revertOrCorrect() {
	s.cluster.harmful = harmful{}
	s.cluster.live += s.lot.IntN(2)
	s.commit("")
}

// subtleSeeds have an operator on unchanged machines, a kubelet that rejects pods only after a reboot,
// autoscalers that remove or replace the failing pods, and a held version beside a shared dependency and a bot.
var subtleSeeds = []uint64{11, 21, 19, 23, 55, 84, 124, 144, 153, 177}

// TestHarmfulHistories makes one harmful change beside busy workloads. It must fail, and its repair must succeed.
func TestHarmfulHistories(t *testing.T) {
	t.Parallel()
	seeds := slices.Clone(subtleSeeds)
	for seed := *first; seed < *first+*harmfulSeeds; seed++ {
		seeds = append(seeds, seed)
	}
	slices.Sort(seeds)
	for _, seed := range slices.Compact(seeds) {
		harm, by := harmOf(seed)
		t.Run(fmt.Sprint(seed, "-", harm, "-", by.name), func(t *testing.T) {
			t.Parallel()
			playHarm(t, seed, harm, by)
		})
	}
	for _, kinds := range [][]carrier{laterHarms, newPodHarms} {
		for seed := *first; seed < *first+max(*harmfulSeeds/5, uint64(len(kinds))); seed++ {
			by := kinds[seed%uint64(len(kinds))]
			t.Run(fmt.Sprint(seed, "-", by.name), func(t *testing.T) {
				t.Parallel()
				playHarm(t, seed, by.name, by)
			})
		}
	}
}

// dependOnHurtMachines adds a workload that fails on every machine while any machine is hurt.
func (s *scenario) dependOnHurtMachines(replicas int) {
	client := s.startWorkload(model.Workload{Name: "client"}, replicas)
	s.eachSecond(func() {
		down := slices.ContainsFunc(s.cluster.c.Machines, func(m *model.Machine) bool { return m.Hurt() != "" })
		client.FailWhere(func(int, *model.Machine, time.Duration) bool { return down })
	})
}

// commitLikeABot pushes unrelated changes, at intervals that are shorter and longer than the timeout.
func (s *scenario) commitLikeABot() {
	for range 1 + s.lot.IntN(4) {
		s.pushLive()
		s.sleep(time.Duration(30+s.lot.IntN(240)) * time.Second)
	}
}

// playHarm checks that one commit which removes the cause succeeds. Before that, unrelated commits must not take
// a harm further if it is one of the changed machine's own, even if the other machines' pods depend on that.
func playHarm(t *testing.T, seed uint64, harm string, by carrier) {
	lot := lotOf(seed, 0)
	workers := 2 + lot.IntN(2)
	play(t, 1, workers, func(s *scenario) {
		s.lot = lot
		victim := s.deployVictim(seed, 2*workers)
		ownHarm := slices.Contains(model.Hurts[:3], harm)
		if ownHarm && model.Draw(seed, "shared dependency")%2 == 0 {
			s.dependOnHurtMachines(workers)
		}
		s.sleep(time.Duration(lot.IntN(60)) * time.Second)
		var before model.Baseline
		s.locked(func() { before = s.cluster.c.Baseline() })
		by.commit(s, harm)
		if harm == "evicting-taint" || harm == "mistyped-label" && !victim.ByVolume {
			s.requireStranding(victim)
		} else {
			s.requireRegressed()
		}
		if ownHarm && model.Draw(seed, "unrelated")%3 != 1 {
			held := s.hurtMachines()
			s.commitLikeABot()
			s.requireRegressed()
			require.Equal(s.t, held, s.hurtMachines())
		}
		by.repair(s)
		if model.Draw(seed, "bot after the repair")%3 == 0 {
			s.commitLikeABot()
		}
		s.requireVerdict(clusterstate.ResultSuccess, "")
		require.Empty(s.t, s.hurtMachines())
		require.Empty(s.t, s.each(cordonOf))
		s.locked(func() { require.Empty(s.t, s.cluster.c.DamageSince(before)) })
	}, inWavesOf(1+lot.IntN(workers-1)), onTrial, unreported, func(s *scenario) {
		s.cluster.poolKey = "pool"
		s.cluster.c.LateAfter = time.Duration(20+lot.IntN(41)) * time.Second
	})
}

// deployVictim adds one workload that can show a harm. A second, steady one would hide what the check misses in the first.
func (s *scenario) deployVictim(seed uint64, replicas int) *model.Workload {
	victims := []model.Workload{{}, {Operator: true}, {Autoscaled: true}, {Flaps: true}, {Autoscaled: true, Flaps: true}}
	victim := victims[s.lot.IntN(len(victims))]
	victim.Name = fmt.Sprint("web-", seed)
	victim.Selector = s.cluster.poolKey + "=apps"
	victim.ByVolume = model.Draw(seed, "volume")%2 == 0
	s.locked(func() { s.cluster.c.Deploy(model.Workload{Name: "broken", Fails: true}, 2) })
	return s.startWorkload(victim, replicas)
}

func TestHarmfulSeeds_CoverEveryHarmAndCarrier(t *testing.T) {
	t.Parallel()
	count, err := strconv.ParseUint(flag.Lookup("soak.harmfulseeds").DefValue, 10, 64)
	require.NoError(t, err)
	var drawn []string
	for seed := uint64(1); seed <= count; seed++ {
		harm, by := harmOf(seed)
		drawn = append(drawn, harm, by.name)
	}
	require.Subset(t, drawn, model.Hurts)
	for _, harm := range harms {
		require.Contains(t, drawn, harm.name)
		for _, by := range harm.carriers {
			require.Contains(t, drawn, by.name)
		}
	}
}
