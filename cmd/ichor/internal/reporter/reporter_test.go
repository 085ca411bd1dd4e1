package reporter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/forge"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// world is a forge and an agent's report, for use in a synctest bubble.
type world struct {
	mu sync.Mutex
	*scenario
	shown    map[string]string
	attempts int
	fault    func(context.Context) error
}

func (w *world) StatusOf(o statefile.CommitOutcome) forge.Status {
	return forge.Status{State: string(o.Result)}
}

func (w *world) Statuses(_ context.Context, commit string) (map[string]forge.Status, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shown[commit] == "" {
		return nil, nil
	}
	return map[string]forge.Status{"ichor/prod": {State: w.shown[commit]}}, nil
}

func (w *world) SetStatus(ctx context.Context, commit, _ string, s forge.Status) error {
	w.mu.Lock()
	w.attempts++
	fault := w.fault
	if fault == nil {
		w.shown[commit] = s.State
	}
	w.mu.Unlock()
	if fault != nil {
		return fault(ctx)
	}
	return nil
}

// after lets d pass, and then calls f with the world locked.
func (w *world) after(d time.Duration, f func()) {
	<-time.After(d)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = time.Now()
	f()
}

func newWorld(t *testing.T) *world {
	return &world{scenario: &scenario{t: t, now: time.Now(), report: reconcile.ClusterReport{Name: "prod"}}, shown: map[string]string{}}
}

func (w *world) start() (*Reporter, func(time.Duration)) {
	r := New(Config{Forge: w, Clock: clock.RealClock{}, Log: slog.New(slog.DiscardHandler)})
	return r, r.Start(w.t.Context(), func() reconcile.Report {
		w.mu.Lock()
		defer w.mu.Unlock()
		return reconcile.Report{Clusters: []reconcile.ClusterReport{w.report}}
	})
}

func TestStatuses_FailoverRepairsOnlyWhatIsWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.report.Ready.Reason = "Standby"
		_, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() {
			w.commit("before the flag", success)
			w.commit("right", failure)
			w.commit("left pending", superseded)
			w.commit("not sent", pending)
			w.shown["right"], w.shown["left pending"] = "failure", "pending"
		})
		w.after(time.Minute, func() {
			require.Zero(t, w.attempts)
			w.report.Ready.Reason = "Ready"
		})
		w.after(time.Minute, func() {
			require.Equal(t, map[string]string{"right": "failure", "left pending": "superseded", "not sent": "pending"}, w.shown)
			require.Equal(t, 2, w.attempts)
			w.report.Ready.Reason = "NoCluster"
		})
		w.after(time.Minute, func() { require.Equal(t, "superseded", w.shown["not sent"]) })
	})
}

func TestStatuses_OutageLeavesNothingPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.commit("a", pending)
		r, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() {
			w.fault = func(context.Context) error { return errors.New("down") }
			w.commit("a", success)
		})
		w.after(50*time.Minute, func() {
			require.Equal(t, "pending", w.shown["a"])
			require.Equal(t, "[{forge 1 6 1}]", fmt.Sprint(r.Deliveries()))
			w.fault = nil
		})
		w.after(time.Hour, func() { require.Equal(t, "success", w.shown["a"]) })
	})
}

func TestStop_SendsTheLastResultAndIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, stop := w.start()
		w.after(time.Second, func() { w.commit("a", success) })
		stop(5 * time.Second)
		require.Equal(t, "success", w.shown["a"])

		w.fault = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		r, stop := w.start()
		w.after(time.Second, func() { w.commit("b", success) })
		w.after(time.Minute, func() { w.commit("c", success) })
		started := time.Now()
		stop(5 * time.Second)
		require.Equal(t, 5*time.Second, time.Since(started))
		require.EqualValues(t, 3, r.Deliveries()[0].Dropped, "b, c, and the comparison of a")
	})
}

func TestQueue_BoundsAndRateLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Clock: clock.RealClock{}, Log: slog.New(slog.DiscardHandler)})
		q := r.startQueue(t.Context(), &queue{limit: 2, counts: &r.messageCounts, retry: func(error) (time.Duration, bool) { return time.Hour, true }})
		started := time.Now()
		var sent []string
		add := func(name, key string, minor bool) {
			q.add(delivery{key: key, minor: minor, send: func(context.Context) error {
				if sent = append(sent, fmt.Sprint(name, " ", time.Since(started))); len(sent) == 1 {
					return errors.New("limited")
				}
				return nil
			}})
			synctest.Wait()
		}
		add("pending", "commit", false)
		add("incident", "", false)
		add("routine", "", true)
		add("success", "commit", false)
		q.close()
		r.running.Wait()
		require.Equal(t, []string{"pending 0s", "incident 1h0m0s", "success 1h0m0s"}, sent)
		require.EqualValues(t, 1, r.messageCounts.dropped.Load())
	})
}
