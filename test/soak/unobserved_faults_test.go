package soak

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// In these scenarios, a fault coincides with work that takes a machine out of sight.

// judgingReports applies the monitor's rules for the status and for notifications.
func judgingReports(s *scenario) { s.w.monitor.reports = newReports(s.w, s.w.monitor.violate) }

func TestUnobserved_EtcdHangsAfterDefragmentation(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		name := s.signAction("etcd-defrag", "cp-2", "")
		s.awaitCall("defragment", "cp-2")
		require.Equal(s.t, "Degraded machine/cp-2", s.problems())
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationRunning).Message), "waiting for etcd on cp-2 to respond")
		s.hang("", "cp-2")
		s.awaitOperation(name, clusterstate.OperationCompleted)
	}, judgingReports, func(s *scenario) {
		s.w.hand = func(ctx context.Context, _ *session, call taken, send func(context.Context) error) error {
			err := send(ctx)
			if call.Action == "defragment" {
				s.hang("etcd", "cp-2")
			}
			return err
		}
	})
}

func TestUnobserved_RebootWhileAnotherWorkerPowersOff(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-2").Delays["away"] = 15 * time.Minute })
		s.awaitOperation(s.signAction("shutdown", "w-2", ""), clusterstate.OperationShutDown)
		s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationCompleted)
		require.True(s.t, s.machine("w-2").Powered, "w-2 is silent, but not yet off")
	}, judgingReports)
}

func TestUnobserved_ControlPlaneStaysSilentAfterItsTry(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m := s.machine("cp-1")
		s.commit(apiServerFlag("valid"))
		s.await("the try", func(*clusterstate.State) bool { return m.BeforeTry != nil })
		s.locked(func() {
			s.hosts[0].link(m.IP).mode = "hangs"
			m.Etcd.Fill(m.Quota(), m.Quota()/10)
		})
		require.Equal(s.t, "Healthy", s.problems(), "the try may have locked the agent out")
		s.await("Talos's rollback", func(*clusterstate.State) bool { return m.BeforeTry == nil })
		s.sleep(time.Minute)
		require.Equal(s.t, "Degraded", s.read().Health.Status)
	}, judgingReports)
}

func TestUnobserved_AlarmOfAnEtcdThatIsShutDown(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.fill(10)
		s.awaitOperation(s.signAction("shutdown", "cp-1", ""), clusterstate.OperationShutDown)
		_, before := s.notices(0)
		require.NotContains(s.t, before, "refuses writes")
		_, whileOff := s.notices(5 * time.Minute)
		require.Contains(s.t, whileOff, "refuses writes")
		s.power(true, "cp-1")
		s.sleep(announceLimit + 5*time.Minute)
		require.Equal(s.t, 1, s.w.monitor.reports.checked["ten-minute fault (etcd)"])
	}, judgingReports)
}
