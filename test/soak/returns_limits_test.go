package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

// The old config no longer works: each worker dies soon after it has passed with it.
func TestReturn_StopsWhenItTakesWorkersDown(t *testing.T) {
	t.Parallel()
	play(t, 1, 6, func(s *scenario) {
		s.commitToWorkers(sysctl(swappiness))
		s.requireSuccess()
		returned := map[string]time.Time{}
		down := 0
		workers := s.workerNames()
		s.eachSecond(func() {
			for _, name := range workers {
				m := s.machine(name)
				returned[name] = while(!m.Dead && !m.Active.Has(swappiness), returned[name])
				if !returned[name].IsZero() && time.Since(returned[name]) > 70*time.Second {
					m.PowerOff()
					m.Dead = true
					m.TouchedAt = time.Now()
					m.DownBy = ""
					down++
				}
			}
		})
		s.commit("")
		s.sleep(8 * time.Minute)
		// Losing sight of the others must not end the stop.
		end := time.Now().Add(20 * time.Second)
		for _, name := range workers {
			s.misreport(name, func() bool { return time.Now().Before(end) }, func(o *talos.Observation) { *o = talos.Observation{At: o.At, Problem: "no route"} })
		}
		s.sleep(10 * time.Minute)
		s.locked(func() { require.Equal(s.t, 3, down, "an ordinary change reaches as many") })
	}, unreported)
}

func TestReturn_PassesAnOperationThatWaitsForTheSameMachine(t *testing.T) {
	t.Parallel()
	for work, start := range workerReboots {
		t.Run(work, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.closeTrustd()
				s.requireSuccess()
				start(s)
				s.awaitCallTo("reboot", "w-1")
				s.sleep(3 * time.Minute)
				s.signAction("reboot", "w-2", "")
				s.sleep(time.Minute)
				s.openTrustd()
				s.requireGoneWithin(6*time.Minute, "portSelector")
			}, unreported)
		})
	}
}

// A pause lets the try of a return lapse while it passes a reboot. An operation is then signed.
func TestReturn_IsRepeatedBesideARebootAndAnOperation(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.patchOnly(sysctl(swappiness), "w-2")
		s.push("a setting for w-2")
		s.requireSuccess()
		workerReboots["rollout"](s)
		s.awaitCallTo("reboot", "w-1")
		s.sleep(5 * time.Second)
		s.die("w-1")
		s.sleep(3 * time.Minute)
		delete(s.fleet.bad, "clusters/prod/pool.yaml")
		delete(s.fleet.bad, "clusters/prod/machines/w-2.yaml")
		s.push("the revert")
		for start := time.Now(); len(s.calls("config-try")) < 2; s.sleep(time.Second) {
			require.Less(s.t, time.Since(start), 10*time.Minute)
		}
		s.pauseCluster()
		s.locked(func() {
			s.machine("w-1").Dead = false
			s.machine("w-1").PowerOn()
		})
		s.sleep(10 * time.Minute)
		delete(s.fleet.bad, "clusters/prod/cluster.yaml")
		s.signAction("reboot", "w-3", "")
		s.requireGoneWithin(15*time.Minute, swappiness)
		s.awaitCordons()
	}, unreported)
}

func TestReturn_LetsNoSecondControlPlaneReboot(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.commitToWorkers(sysctl(swappiness))
		s.requireSuccess()
		upgradeTalos(s)
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("reboot")) > 0 }))
		first := s.calls("reboot")[0]
		s.die(first)
		s.sleep(3 * time.Minute)
		other := "cp-1"
		if first == other {
			other = "cp-2"
		}
		s.signAction("reboot", other, "")
		s.commit("")
		s.requireGoneWithin(6*time.Minute, swappiness)
		s.sleep(30 * time.Minute)
		require.Equal(s.t, []string{first}, s.calls("reboot"))
	}, unreported)
}
