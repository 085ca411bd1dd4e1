package reporter

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/agent/notify"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/readout"
)

const secretURL = "https://monitor.example.com/ping/canary"

// monitored is an agent and its monitor, for use in a synctest bubble.
type monitored struct {
	*Reporter
	mu            sync.Mutex
	standby, hung bool
	lastPass      time.Time
	down          bool
	pings         int
	log           bytes.Buffer
}

func (m *monitored) RoundTrip(r *http.Request) (*http.Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pings++; m.down {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: r}, nil
}

func (m *monitored) report() reconcile.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.hung {
		m.lastPass = time.Now()
	}
	lease := statefile.LeaseStatus{Held: !m.standby}
	return reconcile.Report{Leases: []statefile.LeaseStatus{lease}, Clusters: []reconcile.ClusterReport{{
		Name: "prod", Lease: lease, Ready: readout.Shown{Reason: "EtcdUnhealthy"}, Passes: reconcile.PassCount{LastWhole: m.lastPass}}}}
}

// pingsAfter makes a change, lets it take effect, and counts the pings of the next ten minutes.
func (m *monitored) pingsAfter(takes time.Duration, change func()) int {
	count := func(do func()) int {
		synctest.Wait()
		m.mu.Lock()
		defer m.mu.Unlock()
		do()
		return m.pings
	}
	count(change)
	time.Sleep(takes)
	before := count(func() {})
	time.Sleep(10 * time.Minute)
	return count(func() {}) - before
}

func newMonitored(config Config) *monitored {
	m := &monitored{}
	config.Heartbeat = func() (string, error) { return secretURL, nil }
	config.Clock, config.Log, config.Scrubber = clock.RealClock{}, slog.New(slog.NewTextHandler(&m.log, nil)), scrub.New()
	m.Reporter = New(config)
	m.transport = m
	return m
}

func TestHeartbeat_OnlyWhileTheAgentWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMonitored(Config{})
		stop := m.Start(t.Context(), m.report)
		require.Equal(t, 10, m.pingsAfter(time.Second, func() {}), "the cluster has a fault")
		require.Zero(t, m.pingsAfter(0, func() { m.standby = true }))
		require.Equal(t, 10, m.pingsAfter(0, func() { m.standby = false }))
		require.Zero(t, m.pingsAfter(maxPassAge, func() { m.hung = true }))
		require.Equal(t, 10, m.pingsAfter(0, func() { m.hung, m.down = false, true }), "a failed ping is not retried")
		stop(time.Second)
		require.Zero(t, m.pingsAfter(0, func() {}))
		require.Contains(t, m.log.String(), "no recent pass of cluster prod")
		require.Contains(t, m.log.String(), "connection refused")
		require.NotContains(t, m.log.String(), "canary")
	})
}

func TestHeartbeat_StopsWhileNotificationsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m *monitored
		rejecting, err := notify.Parse("generic+http://127.0.0.1:1/hook", scrub.New())
		require.NoError(t, err)
		receivers := rejecting
		m = newMonitored(Config{Receivers: func() ([]*notify.Receiver, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			return receivers, nil
		}})
		defer m.Start(t.Context(), m.report)(time.Second)
		m.Notify(notice.Message{Title: "w-1 is unreachable", Priority: notice.High})
		require.Zero(t, m.pingsAfter(time.Minute, func() {}))
		require.Zero(t, m.pingsAfter(3*time.Hour, func() {}), "the message was dropped long ago")
		require.Contains(t, m.log.String(), "notifications were lost")
		require.Equal(t, 10, m.pingsAfter(time.Minute, func() { receivers = nil }))
	})
}

func TestHeartbeat_OnceAtTheEndOfASingleRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMonitored(Config{Once: true})
		stop := m.Start(t.Context(), m.report)
		require.Zero(t, m.pingsAfter(0, func() { m.standby = true }), "the run releases its lease before it stops reporting")
		stop(time.Minute)
		require.Equal(t, 1, m.pings)
	})
}
