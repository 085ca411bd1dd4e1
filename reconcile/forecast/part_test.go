package forecast_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/cputime"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/tier"
)

// TestLong_AForecastInPartsIsTheOneThatLooksAtAllMachines foretells what comes of random clusters and changes twice: with a part of the machines at a time,
// and with all of them at every step. All is equal but since when something is said of a machine: in some passes little is decided, and then
// less is said of those that are looked at.
func TestLong_AForecastInPartsIsTheOneThatLooksAtAllMachines(t *testing.T) {
	tier.Integration(t)
	fewer := 0
	for seed := range uint64(60) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			in := changedAtRandom(t, rand.New(rand.NewPCG(seed, 11)))
			parts, partsCost := forecast.Run(in, true)
			whole, wholeCost := forecast.Run(in, false)
			if partsCost*3 < wholeCost*2 {
				fewer++
			}
			for _, f := range []*forecast.Forecast{&parts, &whole} {
				for _, memory := range f.End.Next.Machines {
					statetest.SetSince(&memory.Ready, time.Time{})
				}
			}
			require.Equal(t, foretold(whole), foretold(parts))
			require.Equal(t, reasons(whole.End.Next), reasons(parts.End.Next))
			require.True(t, reflect.DeepEqual(whole, parts), "the forecasts differ")
		})
	}
	require.Greater(t, fewer, 20, "few forecasts looked at a part of the machines")
}

// changedAtRandom is a cluster in which some machines are in trouble, and all have a change before them.
func changedAtRandom(t *testing.T, random *rand.Rand) core.Input {
	s := &decidetest.Story{T: t}
	s.Do(fmt.Sprintf("machines %d %d", 1+2*random.IntN(2), 20+random.IntN(40)))
	s.Do("kubernetes pods=0")
	s.Do("run")
	require.Equal(t, "Ready", readout.Of(s.Drive.State.Ready).Reason)
	s.Do("git reboots " + []string{"automatic", "manual", "window schedule=0_10_*_*_* duration=2m", "window schedule=0_2_*_*_* duration=4h"}[random.IntN(4)])
	s.Do("git max-unavailable-workers " + []string{"1", "2", "20%"}[random.IntN(3)])
	s.Do("git config config-2")
	reboots, troubles := random.IntN(3), random.IntN(4)
	for _, name := range s.Drive.Model.Names() {
		if reboots > 0 && random.IntN(reboots) == 0 {
			s.Do("machine " + name + " reboot-because=machine.files")
		}
		if name[0] == 'w' && random.IntN(6) < troubles {
			s.Do(fmt.Sprintf([]string{"machine %s power=off", "machine %s cordoned=yes", "machine %s maintenance=yes", "machine %s owner=other", "machine %s persistent=config-9",
				"git machine %s approved=no", "git machine %s pause=mending", "git delete %s", "machine %s ready=no", "machine %s active=config-2"}[random.IntN(10)], name))
		}
	}
	for range random.IntN(3) {
		s.Do("pass")
	}
	s.Drive.Overlay = s.Overlay
	return s.Drive.Input()
}

// TestLong_Forecast_CostIsLinear counts how many machines the decisions examine, for a change to each of them.
func TestLong_Forecast_CostIsLinear(t *testing.T) {
	tier.Integration(t)
	for _, reboots := range []bool{false, true} {
		few, fewCost := forecast.Run(changedCluster(100, reboots), true)
		many, manyCost := forecast.Run(changedCluster(400, reboots), true)
		require.False(t, few.Unfinished || many.Unfinished)
		require.GreaterOrEqual(t, len(many.Steps), 2*400)
		require.Less(t, float64(manyCost)/float64(fewCost), 4.4, "for four times as many machines")
	}
}

// TestAMachineThatWasBroughtUpInThoughtRebootsIntoAnotherBoot foretells reboots of machines whose boots were imagined by another forecast.
func TestAMachineThatWasBroughtUpInThoughtRebootsIntoAnotherBoot(t *testing.T) {
	in := changedCluster(5, true)
	f := forecast.Foretell(in)
	require.Len(t, foretold(f), 5*5, "each is staged, cordoned, emptied, rebooted and uncordoned")
	for name, seen := range f.Seen {
		require.NotEqual(t, in.Seen[name].BootID, seen.BootID)
	}
	require.Equal(t, "Ready", readout.Of(f.End.Next.Ready).Reason)
	require.Less(t, readout.Of(f.End.Next.Ready).Since.Sub(in.Now), 5*time.Minute, "each reboot was waited for until it was given up")
}

// changedCluster has three control planes and workers that stand as they should, and a change to each.
func changedCluster(machines int, reboots bool) core.Input {
	m := decidetest.NewScripted(3, machines-3)
	in := decidetest.NewDrive(m, 3).Input()
	in.TrustedNetworks = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}
	wanted := map[string]core.ConfigView{}
	for _, machine := range in.Cluster.Machines {
		wanted[machine.Metadata.Name] = core.ConfigView{Wanted: "config-1"}
	}
	settled := forecast.Settled(in, wanted)
	for name, seen := range settled.Seen {
		seen.Config.Wanted, seen.Config.NeedsReboot = "config-2", reboots
		settled.Seen[name] = seen
	}
	return settled
}

// BenchmarkForecast is what ichor plan does for one cluster after both sides were rendered: the cluster is brought up in thought, and a change to
// each machine is followed to its end.
func BenchmarkForecast(b *testing.B) {
	for _, change := range []struct {
		name    string
		reboots bool
	}{{"live", false}, {"reboot", true}} {
		for _, machines := range []int{100, 300, 1000} {
			b.Run(fmt.Sprintf("%s change of %d machines", change.name, machines), func(b *testing.B) {
				var f forecast.Forecast
				var cost int
				defer cputime.Of(b)()
				for b.Loop() {
					f, cost = forecast.Run(changedCluster(machines, change.reboots), true)
				}
				if f.Unfinished {
					b.Fatal("the forecast did not come to its end")
				}
				b.ReportMetric(float64(len(f.Steps)), "steps")
				b.ReportMetric(float64(cost)/float64(len(f.Steps)), "looks/step")
			})
		}
	}
}
