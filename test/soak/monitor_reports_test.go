package soak

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/tier"
)

var faultFreeSeeds = flag.Int("soak.faultfree", 3, "how many histories without faults are run")

func TestFaultFreeHistories(t *testing.T) {
	t.Parallel()
	tier.Integration(t)
	sum := newSummary()
	for n := range uint64(*faultFreeSeeds) {
		result := history(t, *first+n, sharedKeys(t), Options{FaultFree: true})
		sum.add(result)
		if *verbose || result.Failed() {
			fmt.Println(result.History, result.Logs)
		}
		if result.Failed() {
			t.Errorf("seed %d (%s):\nbroken: %q\nnot converged: %q", result.Seed, result.Shape, result.Broken, result.Unsettled)
		}
	}
	t.Log(sum)
	require.Positive(t, sum.checked["notification without a fault"], "the monitor received no notification")
}

// TestLong_FaultFreeSeeds keeps the histories in which the move of a virtual IP, and a change before the CNI was installed, raised alarms.
func TestLong_FaultFreeSeeds(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{4000064, 4000084} {
		result := history(t, seed, sharedKeys(t), Options{FaultFree: true})
		require.Empty(t, slices.Concat(result.Broken, result.Unsettled), "seed %d", seed)
	}
}

// forged applies the rules to reports that the test makes up, about a real modelled cluster.
type forged struct {
	*scenario
	*clusterReports
	status status.ClusterStatus
	broken []string
}

func forge(s *scenario) *forged {
	f := &forged{scenario: s}
	o := newReports(s.w, func(_ rule, format string, args ...any) { f.broken = append(f.broken, fmt.Sprintf(format, args...)) })
	o.pushed(s.w.git.Tip(), s.fleet)
	f.clusterReports, f.status.Lease.Holder = o.clusters[0], s.hosts[0].process.id
	f.show("Healthy", sampleInterval)
	return f
}

// show reports a health for a while.
func (f *forged) show(health string, d time.Duration) {
	f.status.Health.Status = health
	for range d / sampleInterval {
		f.sleep(sampleInterval)
		f.locked(func() { f.trackMachines(); f.sample(&f.status) })
	}
}

func (f *forged) send(title string, alarm bool) {
	f.locked(func() { f.notified(f.hosts[0].process, title, "", alarm) })
}

func (f *forged) power(set func(*model.Machine), names ...string) {
	for _, name := range names {
		f.locked(func() { set(f.machine(name)); f.machine(name).TouchedAt = time.Now() })
	}
}

// expect requires that exactly these rules were broken since the last call.
func (f *forged) expect(texts ...string) {
	f.t.Helper()
	require.Len(f.t, f.broken, len(texts), strings.Join(f.broken, "\n"))
	for n, text := range texts {
		require.Contains(f.t, f.broken[n], text)
	}
	f.broken = nil
}

func TestReports_HealthyDuringFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		f := forge(s)
		f.power((*model.Machine).PowerOff, "w-1")
		f.show("Healthy", time.Minute)
		f.show("Unknown", 2*time.Minute)
		f.expect()
		f.show("Healthy", 90*time.Second)
		f.expect("although w-1 is off")
		f.send("prod: w-1 is down", true)

		for name, action := range map[string]string{"w-2": "reboot", "w-3": "shutdown"} {
			s.locked(func() {
				f.accepted(f.hosts[0].process, taken{Call: model.Call{Machine: s.machine(name), Action: action}})
			})
			f.power((*model.Machine).PowerOff, name)
		}
		f.show("Healthy", returnLimit)
		f.expect()
		f.show("Healthy", 2*time.Minute)
		f.expect("although w-2 is off")
	})
}

func TestReports_LastingFaultNeedsAlarmAndRecovery(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		f := forge(s)
		f.power((*model.Machine).PowerOff, "w-1")
		f.show("Degraded", time.Minute)
		f.send("prod: w-1 is down; etcd still has its quorum", true)
		f.show("Degraded", announceLimit)
		f.expect()

		f.power((*model.Machine).PowerOff, "cp-1", "cp-2")
		f.show("Degraded", time.Minute)
		f.send("prod: cp-1 is down; see operation reboot-cp-2", true)
		f.send("edge: cp-2 is down", true)
		f.send("prod: rebooting cp-2", false)
		f.send("Resolved: prod: w-1 is back\nWas: w-1 is down", false)
		f.show("Degraded", announceLimit)
		f.expect("no alarm names quorum of prod", "no alarm names cp-2 of prod")

		f.power((*model.Machine).PowerOn, "w-1", "cp-1", "cp-2")
		f.show("Degraded", 5*time.Minute)
		f.send("Resolved: prod: cp-1 is back\nWas: cp-1 is down", false)
		require.Equal(s.t, []string{"no recovery names w-1 of prod after its fault ended"}, f.unresolved())
		f.send("Resolved: prod: w-1 is back\nWas: w-1 is down", false)
		require.Empty(s.t, f.unresolved())
	})
}

func TestReports_HistoryWithoutFaults(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		f := forge(s)
		f.faultFree = true
		f.send("prod: commit succeeded", false)
		f.expect()
		f.send("prod is Degraded", true)
		f.status.Sync.Attempted.Hash, f.status.Sync.Result = s.w.git.Tip(), clusterstate.ResultFailure
		f.show("Healthy", sampleInterval)
		f.expect("a history without faults sent the alarm", "failed on prod without a fault")
	})
}

func TestReports_OutcomeMatchesMachines(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		f := forge(s)
		s.pushLive()
		f.pushed(s.w.git.Tip(), s.fleet)
		f.status.Sync.Attempted.Hash, f.status.Sync.Result = s.w.git.Tip(), clusterstate.ResultSuccess
		s.locked(func() { f.sample(&f.status) })
		f.expect("the machines never ran it: cp-1 does not run with vm.max_map_count")

		s.awaitReady()
		s.locked(func() {
			require.Empty(s.t, f.unfinished(&f.status))
			f.status.Sync.Result = clusterstate.ResultPending
			f.status.History = []clusterstate.HistoryEntry{{CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultFailure}}}
			require.Len(s.t, f.unfinished(&f.status), 2)
		})
	})
}
